//! Tests the letters that answer emails and follow chats up, with a real SMTP server.

use super::smtp::SmtpServer;
use super::*;

const KIM: &str = "kim@example.com";
const SALES: &str = "sales@example.com";
const PASS: &str = "Authentication-Results: mx.example; dmarc=pass header.from=example.com";
const FAIL: &str = "Authentication-Results: mx.example; dmarc=fail header.from=example.com";
/// No test waits this long, so each letter that arrives has left at once.
const UNREAD_AFTER_MS: u64 = 3_600_000;

/// A chat that Kim began by email.
struct Correspondence {
    f: FilesFixture,
    smtp: SmtpServer,
    chat: String,
}

impl Correspondence {
    async fn start(dir: &Path, unread_after_ms: u64) -> Self {
        let mut smtp = SmtpServer::new(dir);
        smtp.listen("starttls", "smtp").await;
        let mut flags = smtp.node_flags("smtp");
        flags.push("--email-reply-to=reply@example.com".into());
        flags.push("--email-authserv-id=mx.example".into());
        let mut f = FilesFixture::start(dir, &flags, unread_after_ms).await;

        let mut config = f.call("AdminService/GetConfiguration", json!({})).await;
        config["configuration"]["workspace"]["emailSignature"] = json!("Billing, Lisbon");
        let addresses = &mut config["configuration"]["workspace"]["supportAddresses"];
        addresses.as_array_mut().unwrap().push(json!({
            "address": SALES, "queue": "support", "emailFrom": format!("Sales <{SALES}>"),
            "emailSignature": "{{agent_name}} of Sales",
        }));
        let request = json!({"requestId": unique_id(), "put": config["configuration"]});
        f.call("AdminService/ApplyConfiguration", request).await;

        let first = format!("{PASS}\nMessage-ID: <1@example.com>\nSubject: Lamp\n\nIt is broken");
        f.ask_support(0, KIM, &first).await;
        let chat = f.anna.accept_next().await;
        Self { f, smtp, chat }
    }

    async fn answer(&mut self, messages: Value) -> Value {
        let anna = self.f.as_anna();
        expect_json(self.f.try_send(&self.chat, &anna, false, messages).await);
        self.smtp.next_email().await
    }

    /// Replies to a letter as a mail program does. `verdict` is the mail server's header.
    async fn reply(&self, letter: &Value, verdict: &str, id: &str, text: &str) {
        let references = text_of(&letter["references"]);
        let parent = text_of(&letter["id"]);
        let rest = format!(
            "{verdict}\nMessage-ID: {id}\nReferences: {references} {parent}\n\
             In-Reply-To: {parent}\nSubject: Re: Lamp\n\n{text}"
        );
        let to = text_of(&letter["reply_to"]);
        expect_json(self.f.post_email(0, KIM, &to, &rest).await);
    }

    /// Uploads Anna's file, and returns its receipt. `rest` has the further parameters.
    async fn upload(&self, rest: &str, content: &str) -> Value {
        let epoch = self.f.anna.epoch;
        let query = format!("chat_id={}&agent_id=anna&epoch={epoch}&{rest}", self.chat);
        expect_json(self.f.upload_file(&query, content).await)["receipt"].take()
    }

    async fn find_last_number(&self) -> Value {
        let request = json!({"chatId": self.chat});
        let page = self.f.call("FileService/GetTranscript", request).await;
        let last = page["lines"].as_array().unwrap().last().unwrap();
        last["entry"]["number"].clone()
    }

    async fn check_thread(&mut self) {
        let first = self.answer(json!([{"text": "Which one?"}])).await;
        let text = "Which one?\n\nAnna B\nBilling, Lisbon\n\n\
            Kim Lee <kim@example.com> wrote:\n> It is broken";
        assert_eq!(text_of(&first["text"]).trim_end(), text);
        assert_eq!(first["subject"], "Re: Lamp");
        assert_eq!(first["parent"], "<1@example.com>");
        assert!(text_of(&first["sender"]).starts_with("Anna B ("), "{first}");
        assert_eq!(first["from"], "help@example.com");
        assert!(first["automatic"].is_null(), "{first}");

        self.reply(&first, FAIL, "<3@example.com>", "Cheap pills")
            .await;
        let answer = json!([{"text": "A **new** one", "format": "TEXT_FORMAT_MARKDOWN"}]);
        let second = self.answer(answer).await;
        let text = "A new one\n\nAnna B\nBilling, Lisbon";
        assert_eq!(text_of(&second["text"]).trim_end(), text);
        let html = text_of(&second["html"]);
        assert!(html.contains("<strong>new</strong>"), "{html}");
        assert!(!html.contains("pills"), "{html}");

        let references = format!("<1@example.com> {} <3@example.com>", text_of(&first["id"]));
        assert_eq!(second["references"], references);
        assert_eq!(second["parent"], "<3@example.com>");
    }

    async fn check_large_file(&mut self) {
        let content = "x".repeat(7_000_001);
        let large = self.upload("name=large.txt", &content).await;
        let small = self.upload("name=small.txt", "SMALL").await;
        let files = json!([{"attachmentReceipt": small}, {"attachmentReceipt": large}]);
        let letter = self.answer(files).await;
        assert_eq!(letter["files"], json!({"small.txt": "SMALL"}));

        let url = self.find_link(&letter, "/download?");
        let download = curl(&["-H", "sec-fetch-site: cross-site", &url]).await;
        assert_eq!(download.body.len(), content.len());
        assert_eq!(curl(&[&format!("{url}x")]).await.status, 401);

        let number = self.find_last_number().await;
        let removal = json!({
            "chatId": self.chat, "number": number, "staff": self.f.as_anna(),
        });
        self.f
            .call("ConversationService/RemoveMessage", removal)
            .await;
        assert_eq!(curl(&[&url]).await.status, 404);
    }

    async fn check_transcript(&mut self) {
        expect_json(self.f.email_transcript(&self.chat, KIM).await);
        let transcript = self.smtp.next_email().await;

        for part in ["subject", "text"] {
            let text = text_of(&transcript[part]);
            assert!(!text.contains("chat"), "{text}");
        }
        assert!(text_of(&transcript["html"]).contains("<strong>new</strong>"));
    }

    async fn check_follow_up(&mut self) {
        let sent = self.upload("name=bill.txt", "BILL").await;
        self.answer(json!([{"attachmentReceipt": sent}])).await;
        let number = self.find_last_number().await;

        self.f.close_chat(&self.chat).await;
        let by_visitor = format!("chat_id={}&name=a.txt&follow_up=true", self.chat);
        assert_fails(self.f.upload_file(&by_visitor, "A").await, 400, "follow_up");

        let receipt = self
            .upload("name=refund.txt&follow_up=true", "REFUND")
            .await;
        let request = json!({
            "requestId": unique_id(), "chatId": self.chat, "staff": self.f.as_anna(),
            "text": "Does it work?", "attachmentReceipts": [receipt, sent],
        });
        let method = "ConversationService/FollowUpChat";
        let started = self.f.call(method, request.clone()).await;
        assert_eq!(
            self.f.call(method, request).await["chatId"],
            started["chatId"]
        );

        let letter = self.smtp.next_email().await;
        let text = "Does it work?\n\nAnna B\nBilling, Lisbon";
        assert_eq!(text_of(&letter["text"]).trim_end(), text);
        let files = json!({"refund.txt": "REFUND", "bill.txt": "BILL"});
        assert_eq!(letter["files"], files);
        assert_eq!(letter["parent"], "<3@example.com>");

        // The closed chat keeps the file that was sent in it.
        let query = format!("chat_id={}&number={number}", self.chat);
        assert_eq!(self.f.download_file(&query).await.status, 200);
    }

    /// Returns the URL on a node of the link in an email whose path begins with `start`.
    fn find_link(&self, email: &Value, start: &str) -> String {
        let text = text_of(&email["text"]);
        let link = text.lines().find_map(|line| line.split_once(start));
        self.f.url(2, &format!("{start}{}", link.expect(&text).1))
    }

    async fn check_sales_thread(&mut self) {
        let question = "Subject: Offer\n\nHow much?";
        expect_json(self.f.post_email(0, KIM, SALES, question).await);
        self.chat = self.f.anna.accept_next().await;
        let letter = self.answer(json!([{"text": "Ten"}])).await;
        assert_sent_by_sales(&letter, "Ten");

        // The reply goes to the signed address, and starts another chat after the close.
        self.f.close_chat(&self.chat).await;
        assert_eq!(self.smtp.next_email().await["from"], SALES, "the survey");
        self.reply(&letter, FAIL, "<5@example.com>", "And two?")
            .await;
        self.chat = self.f.anna.accept_next().await;
        assert_sent_by_sales(&self.answer(json!([{"text": "Twenty"}])).await, "Twenty");

        let described = self.f.describe_chat(&self.chat).await;
        assert_eq!(described["supportAddress"], SALES);
        let caller = self.f.call("PageService/WhoAmI", json!({})).await;
        assert_eq!(caller["addressSenders"][0]["emailFrom"], SALES);
    }

    async fn check_corrected_address(&mut self) {
        let large = self.upload("name=large.txt", &"x".repeat(7_000_001)).await;
        let letter = self.answer(json!([{"attachmentReceipt": large}])).await;
        self.f.close_chat(&self.chat).await;
        let question = self.smtp.next_email().await;
        let download = self.find_link(&letter, "/download?");
        let survey = self.find_link(&question, "/survey?");
        assert_eq!(curl(&[&download]).await.status, 200);
        assert_eq!(curl(&[&survey]).await.status, 200);

        let request = json!({
            "requestId": unique_id(), "chatId": self.chat, "staff": self.f.as_anna(),
            "email": "lee@example.com",
        });
        self.f.call("ContactService/UpdateContact", request).await;
        assert_eq!(curl(&[&download]).await.status, 401);
        assert_eq!(curl(&["-d", "score=1", &survey]).await.status, 410);

        let again = self.smtp.next_email().await;
        assert_eq!(again["to"], "lee@example.com");
        let download = self.find_link(&again, "/download?");
        assert_eq!(curl(&[&download]).await.status, 200);
    }
}

#[track_caller]
fn assert_sent_by_sales(letter: &Value, answer: &str) {
    assert_eq!(letter["from"], SALES);
    assert_eq!(letter["sender"], "Anna B (Sales)");
    let text = format!("{answer}\n\nAnna B of Sales");
    assert_eq!(text_of(&letter["text"]).trim_end(), text);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_corrected_address_ends_the_links_of_earlier_emails() {
    let dir = tempfile::tempdir().unwrap();
    let mut correspondence = Correspondence::start(dir.path(), 1).await;
    correspondence.check_corrected_address().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_support_address_answers_with_its_own_sender_and_signature() {
    let dir = tempfile::tempdir().unwrap();
    let mut correspondence = Correspondence::start(dir.path(), 1).await;
    correspondence.check_sales_thread().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_customer_who_wrote_an_email_gets_letters_in_one_thread() {
    let dir = tempfile::tempdir().unwrap();
    let mut correspondence = Correspondence::start(dir.path(), UNREAD_AFTER_MS).await;

    correspondence.check_thread().await;
    correspondence.check_large_file().await;
    correspondence.check_transcript().await;
    correspondence.check_follow_up().await;
}
