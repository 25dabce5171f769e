//! Tests the bounds on the recipients of answers, and the failure of single recipients.

use super::*;

const KIM: &str = "kim@example.com";
const PIA: &str = "pia@example.com";

impl FilesFixture {
    /// Waits until the first node shows a chat with a delivery and a number of failed copies.
    async fn wait_results(&self, chat: &str, delivery: &str, failed_copies: u64) {
        wait_until(delivery, async || {
            let shown = self.describe_chat(chat).await;
            shown["answerDelivery"] == format!("ANSWER_DELIVERY_{delivery}")
                && shown["failedCopyCount"].as_u64().unwrap_or(0) == failed_copies
        })
        .await;
    }

    async fn edit_address(&self, node: usize, chat: &str, email: &str) -> CurlResponse {
        let request = json!({
            "requestId": unique_id(), "chatId": chat, "staff": {}, "email": email,
        });
        let url = self.url(node, "/livechat.v1.ContactService/UpdateContact");
        curl(&["--json", &request.to_string(), &url]).await
    }

    /// Starts a chat by an email with copies, and answers it with the same copies.
    async fn answer_all(&mut self, from: &str, copies: &[&str]) -> String {
        let rest = format!("Cc: {}\nSubject: Lamp\n\nIt is broken", copies.join(", "));
        self.ask_support(0, from, &rest).await;
        let chat = self.anna.accept_next().await;

        let messages = json!([{"text": "We send a new one", "copies": copies}]);
        expect_json(self.try_send(&chat, &self.as_anna(), false, messages).await);
        chat
    }

    /// Reports that an email did not reach a recipient.
    async fn report_bounce(&self, email: &Value, recipient: &str) {
        let rest = format!(
            "Content-Type: multipart/report; boundary=b\n\n\
             --b\nContent-Type: message/delivery-status\n\n\
             Final-Recipient: rfc822; {recipient}\nAction: failed\n\
             --b\nContent-Type: text/rfc822-headers\n\n\
             To: {KIM}\nCc: {PIA}\nReply-To: {}\n\n--b--",
            text_of(&email["reply_to"])
        );
        let from = "mailer-daemon@example.com";
        expect_json(self.post_email(0, from, "help@example.com", &rest).await);
    }

    async fn read_text(&self, chat: &str) -> String {
        let request = json!({"chatId": chat, "staff": self.as_anna()});
        text_of(&self.call("FileService/GetTranscript", request).await["text"])
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn follow_ups_reach_three_addresses_and_none_is_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let (mut f, mut smtp) = start_mailing(dir.path()).await;
    let mut chat = f.start_chat("kim", "stranger-0@example.com").await;

    for round in 0..3 {
        f.close_chat(&chat).await;
        let text = format!("Offer {round}");
        let request = json!({
            "requestId": unique_id(), "chatId": chat, "staff": {"actor": "sam"}, "text": text,
        });
        chat = text_of(&f.call("ConversationService/FollowUpChat", request).await["chatId"]);

        // A repeat of an earlier follow-up would come first.
        let email = smtp.next_email().await;
        assert_eq!(email["to"], format!("stranger-{round}@example.com"));
        assert!(text_of(&email["text"]).contains(&text), "{email}");
        f.wait_results(&chat, "MAILED", 0).await;

        if round < 2 {
            let next = format!("stranger-{}@example.com", round + 1);
            expect_json(f.edit_address(0, &chat, &next).await);
            f.wait_results(&chat, "MAILED_TO_FORMER_ADDRESS", 0).await;
        }
    }

    let fourth = "stranger-3@example.com";
    assert_fails(f.edit_address(0, &chat, fourth).await, 429, "3 addresses");
    assert_fails(f.set_address(&chat, fourth).await, 429, "3 addresses");
    for node in 1..3 {
        wait_until("another node rejects it", async || {
            let response = f.edit_address(node, &chat, fourth).await;
            assert_ne!(response.status, 200);
            response.status == 429
        })
        .await;
    }

    // An agent's typed addresses count across chats. A chat's first address is free.
    for number in 0..4 {
        let chat = f.start_chat(&format!("visitor-{number}"), "").await;
        for change in 0..4 {
            let request = json!({
                "requestId": unique_id(), "chatId": chat, "staff": f.as_anna(),
                "email": format!("typed-{number}-{change}@example.com"),
            });
            let response = f.try_call("ContactService/UpdateContact", request).await;

            if number == 3 && change > 1 {
                assert_fails(response, 429, "too many new addresses");
            } else {
                expect_json(response);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn each_recipient_of_an_answer_fails_alone() {
    let dir = tempfile::tempdir().unwrap();
    let (mut f, mut smtp) = start_mailing(dir.path()).await;

    // The mail server refuses copies: for good, for now, and by its policy.
    let refused = "unknown@example.com, later@example.com, denied@example.com";
    let copies: Vec<_> = refused.split(", ").chain([PIA]).collect();
    let chat = f.answer_all(KIM, &copies).await;
    let email = smtp.next_email().await;
    assert_eq!(email["to"], format!("{KIM},{PIA}"));
    f.wait_results(&chat, "MAILED", 3).await;

    // A report about a stranger changes nothing, and a copy's leaves the customer's answer alone.
    f.report_bounce(&email, "eve@evil.example").await;
    f.report_bounce(&email, "Pia@Example.com").await;
    f.wait_results(&chat, "MAILED", 4).await;
    let text = f.read_text(&chat).await;
    assert!(
        text.contains(&format!("(not delivered to {refused}, {PIA})")),
        "{text}"
    );
    let request = json!({"chatId": chat});
    let link = f.call("FileService/CreateTranscriptLink", request).await;
    let text = f.follow_link(&text_of(&link["url"])).await.body;
    assert!(
        text.contains("We send") && !text.contains("not delivered"),
        "{text}"
    );

    f.report_bounce(&email, KIM).await;
    f.wait_results(&chat, "FAILED", 4).await;

    // The mail server refuses the customer. The copy arrives, and only once.
    let chat = f.answer_all("unknown@example.com", &[PIA]).await;
    assert_eq!(smtp.next_email().await["to"], PIA);
    f.wait_results(&chat, "FAILED", 0).await;

    expect_json(f.edit_address(0, &chat, "lee@example.com").await);
    assert_eq!(smtp.next_email().await["to"], "lee@example.com");
    f.wait_results(&chat, "MAILED", 0).await;

    // An agent's first copies count across chats.
    for (from, status) in [("a@example.com", 200), ("b@example.com", 429)] {
        let crowd: Vec<_> = (0..20).map(|number| format!("{number}{from}")).collect();
        let rest = format!("Cc: {}\n\nHello", crowd.join(", "));
        f.ask_support(0, from, &rest).await;
        let chat = f.anna.accept_next().await;

        let messages = crowd
            .chunks(5)
            .map(|copies| json!({"text": "Buy", "copies": copies}));
        let response = f
            .try_send(&chat, &f.as_anna(), false, messages.collect())
            .await;
        assert_eq!(response.status, status, "{response:?}");
    }
}
