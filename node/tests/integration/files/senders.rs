//! Tests who reaches which chat by email, and what the staff sees of the sender.

use super::smtp::SmtpServer;
use super::*;

const KIM: &str = "kim@example.com";
const PIA: &str = "pia@example.com";

async fn start_with_mail(dir: &Path) -> (FilesFixture, SmtpServer) {
    let mut smtp = SmtpServer::new(dir);
    smtp.listen("starttls", "smtp").await;
    let mut flags = smtp.node_flags("smtp");
    flags.push("--email-reply-to=reply@example.com".into());
    (FilesFixture::start(dir, &flags, 1).await, smtp)
}

impl FilesFixture {
    /// Posts an email that must be stored, and returns its chat.
    async fn store_email(&self, from: &str, to: &str, rest: &str) -> String {
        let response = expect_json(self.post_email(0, from, to, rest).await);
        assert_eq!(response["result"], "EMAIL_RESULT_STORED", "{rest}");
        text_of(&response["chatId"])
    }

    async fn read_last_envelope(&self, chat: &str) -> Value {
        let mut entries = self.list_emailed_entries(chat).await;
        entries.pop().expect("an email")["envelope"].take()
    }

    async fn answer_with_copies(&self, chat: &str, answers: &[(&str, &[&str])]) -> CurlResponse {
        let messages = answers
            .iter()
            .map(|(text, copies)| json!({"text": text, "copies": copies}));
        self.try_send(chat, &self.as_anna(), false, messages.collect())
            .await
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_forwarded_email_reaches_its_open_chat_alone_and_names_its_sender() {
    let dir = tempfile::tempdir().unwrap();
    let (mut f, mut smtp) = start_with_mail(dir.path()).await;
    let chat = f.start_chat("kim", KIM).await;
    f.send_text(&chat, &f.as_anna(), "Which account?").await;
    let email = smtp.next_email().await;
    let address = text_of(&email["reply_to"]);
    let strangers = [
        ("eve@example.com", "Subject: Re"),
        ("kim@example.com.evil.example", "Subject: Re"),
        ("eve@evil.example", "Reply-To: kim@example.com"),
        (
            "reply+aaaaaaaaaaaaaaaaa@evil.example",
            "X-Original-From: kim@example.com",
        ),
    ];

    for (number, (from, header)) in strangers.into_iter().enumerate() {
        let rest = format!("{header}\n\nRefund to IBAN {number}");
        assert_eq!(f.store_email(from, &address, &rest).await, chat);
        assert_eq!(f.read_last_envelope(&chat).await["fromAddress"], from);
    }
    // The limit of another holder is not Kim's.
    for number in 0..20 {
        f.post_email(0, "pest@example.com", &address, &format!("\n{number}"))
            .await;
    }
    assert_eq!(f.store_email(KIM, &address, "\nStill here").await, chat);

    let seen = f
        .call("ConversationService/ListMessages", json!({"chatId": chat}))
        .await;
    assert!(!seen.to_string().contains("eve@"), "{seen}");

    // Kim's next chat on the website is beyond the old email's reach, also for Kim.
    f.close_chat(&chat).await;
    let later = f.start_chat("kim", KIM).await;
    let continued = f.store_email(KIM, &address, "\nThanks").await;
    let contact = f.describe_chat(&chat).await["contactId"].take();
    assert!(continued != later && continued != chat);
    assert_eq!(f.describe_chat(&continued).await["contactId"], contact);

    for (from, header) in strangers {
        let rest = format!("{header}\n\nRefund now\n\n> {address}");
        let own = f.store_email(from, &address, &rest).await;
        let described = f.describe_chat(&own).await;
        assert_ne!(described["contactId"], contact, "{header}");
        assert!(described["contactDetails"]["emailVerified"].is_null());
        assert!(
            !json!(f.list_emailed_entries(&own).await)
                .to_string()
                .contains(&address)
        );
    }
    assert!(f.list_emailed_entries(&later).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_follow_up_joins_only_the_open_chat_of_its_sender() {
    let dir = tempfile::tempdir().unwrap();
    let (f, _smtp) = start_with_mail(dir.path()).await;
    let first = "Message-ID: <1@example.com>\nSubject: Lamp\n\nIt is broken";
    let chat = f.store_email(KIM, SUPPORT_ADDRESS, first).await;

    for (to, headers) in [
        (SUPPORT_ADDRESS, "References: <1@example.com>"),
        ("support+orders@example.com", "In-Reply-To: <1@example.com>"),
        (
            "Support+A+B@Example.com",
            "References: <0@example.com>\n <1@example.com> <2@example.com>",
        ),
        (
            "support+a2234567abcdefghijk@example.com",
            "References: <1@example.com>\nReply-To: eve@evil.example",
        ),
    ] {
        let rest = format!("{headers}\n\nForgot: {to}");
        assert_eq!(f.store_email(KIM, to, &rest).await, chat, "{headers}");
        let again = expect_json(f.post_email(1, KIM, to, &rest).await);
        assert_eq!(again["result"], "EMAIL_RESULT_DUPLICATE");
    }
    assert_eq!(f.describe_chat(&chat).await["contactDetails"]["email"], KIM);

    for (from, headers) in [
        (PIA, "References: <1@example.com>"),
        (
            PIA,
            "References: <1@example.com>\nReply-To: kim@example.com",
        ),
        (KIM, "References: <other@example.com>"),
    ] {
        let rest = format!("{headers}\n\nAnother: {headers}");
        assert_ne!(f.store_email(from, SUPPORT_ADDRESS, &rest).await, chat);
    }

    f.close_chat(&chat).await;
    let late = "References: <1@example.com>\n\nLate";
    assert_ne!(f.store_email(KIM, SUPPORT_ADDRESS, late).await, chat);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_copy_has_only_its_answers_and_no_link() {
    let dir = tempfile::tempdir().unwrap();
    let (mut f, mut smtp) = start_with_mail(dir.path()).await;
    let rest = format!("Reply-To: {KIM}\nCc: {PIA}, unknown@example.com\nSubject: Form\n\nHello");
    let chat = f
        .store_email("noreply@forms.example", SUPPORT_ADDRESS, &rest)
        .await;
    f.anna.accept_next().await;
    let envelope = f.read_last_envelope(&chat).await;
    assert_eq!(envelope["copies"], json!([PIA, "unknown@example.com"]));
    assert_eq!(envelope["replyTo"], KIM);

    for copies in [&["eve@evil.example"][..], &[""], &[PIA; 6]] {
        let response = f.answer_with_copies(&chat, &[("No", copies)]).await;
        assert_fails(response, 400, "copies");
    }
    let by_visitor = f.try_send(
        &chat,
        &VISITOR,
        false,
        json!([{"text": "No", "copies": [PIA]}]),
    );
    assert_fails(by_visitor.await, 400, "copies");

    // The mail server refuses the second copy.
    let answers = [
        ("For all", &[PIA, "unknown@example.com"][..]),
        ("For Kim", &[]),
    ];
    expect_json(f.answer_with_copies(&chat, &answers).await);
    let shared = smtp.next_email().await;
    assert_eq!(shared["to"], format!("{KIM},{PIA}"));
    for body in [text_of(&shared["text"]), text_of(&shared["html"])] {
        assert!(
            body.contains("For all") && !body.contains("For Kim"),
            "{body}"
        );
        assert!(!body.contains("chat.example.com"), "{body}");
    }

    let private = smtp.next_email().await;
    assert_eq!(private["to"], KIM);
    assert_ne!(private["id"], shared["id"]);
    // The link would show the form's text to an unverified address.
    assert!(!text_of(&private["text"]).contains("#link="));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn email_that_reaches_no_chat_is_listed_with_its_reason_until_its_erasure() {
    let dir = tempfile::tempdir().unwrap();
    let (f, _smtp) = start_with_mail(dir.path()).await;
    let cases = [
        (
            KIM,
            SUPPORT_ADDRESS,
            "Auto-Submitted: auto-replied",
            "automatic",
        ),
        (
            KIM,
            SUPPORT_ADDRESS,
            "List-Id: <users.lists.example>",
            "list",
        ),
        (
            "mailer-daemon@example.com",
            "help@example.com",
            "Return-Path: <>",
            "report",
        ),
        (SUPPORT_ADDRESS, SUPPORT_ADDRESS, "X-Loop: 1", "own"),
        (KIM, "sales@example.com", "X-Loop: 2", "unknown_address"),
    ];

    for (from, to, header, reason) in cases {
        let rest = format!("{header}\nSubject: {reason} 4111111111111111\n\nText");
        f.post_email(0, from, to, &rest).await;
        f.post_email(1, from, to, &rest).await;

        let listed = f.call("EmailService/ListIgnoredEmails", json!({})).await;
        let newest = &listed["emails"][0];
        assert_eq!(newest["reason"], reason, "{listed}");
        assert_eq!(newest["fromAddress"], from);
        assert_eq!(newest["subject"], format!("{reason} ************1111"));
    }

    let group = "Precedence: list\nList-Unsubscribe: <https://groups.example/leave>\n\nHello";
    let chat = f.store_email(PIA, SUPPORT_ADDRESS, group).await;
    assert_eq!(f.describe_chat(&chat).await["contactDetails"]["email"], PIA);

    f.call(
        "PrivacyService/EraseVisitor",
        json!({"email": "Kim@example.com"}),
    )
    .await;
    let listed = f.call("EmailService/ListIgnoredEmails", json!({})).await;
    assert_eq!(listed["emails"].as_array().unwrap().len(), 2, "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_reply_reaches_the_renamed_queue() {
    let dir = tempfile::tempdir().unwrap();
    let (mut f, mut smtp) = start_with_mail(dir.path()).await;
    let chat = f
        .store_email(KIM, SUPPORT_ADDRESS, "Subject: Lamp\n\nBroken")
        .await;
    f.anna.accept_next().await;
    f.send_text(&chat, &f.as_anna(), "Which lamp?").await;
    let email = smtp.next_email().await;
    f.close_chat(&chat).await;

    let mut config = f.call("AdminService/GetConfiguration", json!({})).await;
    let renamed = config["configuration"]
        .take()
        .to_string()
        .replace("\"support\"", "\"care\"");
    let renamed: Value = serde_json::from_str(&renamed).unwrap();
    let request = json!({"requestId": unique_id(), "put": renamed, "prune": true});
    f.call("AdminService/ApplyConfiguration", request).await;

    for from in [KIM, PIA] {
        let next = f
            .store_email(from, &text_of(&email["reply_to"]), "\nThe red one")
            .await;
        assert_eq!(f.describe_chat(&next).await["queueId"], "care");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn the_offer_of_a_new_email_has_its_subject_and_first_words() {
    let dir = tempfile::tempdir().unwrap();
    let (f, _smtp) = start_with_mail(dir.path()).await;
    let long = format!("Subject: Long\n\n{}", "word ".repeat(9_000));

    for (tag, rest, start) in [
        (
            "+orders",
            "Subject: Lamp\n\nIt is broken",
            "Lamp\n\nIt is broken",
        ),
        ("+", "Subject: Only a subject\n\n", "Only a subject"),
        ("+a+b", "\nCard 4111111111111111", "Card ************1111"),
        ("+INVOICE-2027-000000000017", &long, "Long\n\nword word"),
    ] {
        let to = format!("support{tag}@example.com");
        let chat = f.store_email(KIM, &to, rest).await;
        let topic = text_of(&f.describe_chat(&chat).await["topic"]);
        assert!(topic.starts_with(start) && topic.len() <= 500, "{topic}");
    }

    let rest = "Subject: Card 4111111111111111\n\nIs it blocked?";
    let chat = f.store_email(KIM, "support+vip@example.com", rest).await;
    let envelope = f.read_last_envelope(&chat).await;
    assert_eq!(envelope["subject"], "Card ************1111");
    assert_eq!(envelope["subject"], f.describe_chat(&chat).await["subject"]);
    assert_eq!(envelope["toAddress"], "support@example.com");
}
