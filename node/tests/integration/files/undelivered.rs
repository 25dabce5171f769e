//! Tests what follows the close of a verified sender's chat: a survey, a late bounce and a block.

use super::*;
use crate::archive::jump_ahead;

const KIM: &str = "kim@example.com";
const PASS: &str = "Authentication-Results: mx.example; dmarc=pass header.from=example.com";

impl FilesFixture {
    /// Lets Anna answer a verified email from Kim, and closes its chat.
    async fn answer_and_close(&mut self, question: &str) -> String {
        self.ask_support(0, KIM, &format!("{PASS}\n\n{question}"))
            .await;
        let chat = self.anna.accept_next().await;
        self.send_text(&chat, &self.as_anna(), "Done.").await;

        let request = json!({"requestId": unique_id(), "chatId": chat, "supervisorId": "sam"});
        self.call("SupervisorService/CloseChat", request).await;
        chat
    }

    /// Posts a report with a copy of the email `raw`, and returns the chats that are open then.
    async fn report_delivery(&self, action: &str, raw: &str) -> Vec<Value> {
        let rest = format!(
            "Content-Type: multipart/report; boundary=report\n\n\
             --report\nContent-Type: message/delivery-status\n\n\
             Final-Recipient: rfc822; {KIM}\nAction: {action}\nStatus: 5.2.2\n\
             --report\nContent-Type: message/rfc822\n\n{raw}\n--report--"
        );
        let from = "mailer-daemon@example.com";
        expect_json(self.post_email(0, from, "help@example.com", &rest).await);

        let listed = self.call("SupervisorService/ListChats", json!({})).await;
        listed["chats"].as_array().cloned().unwrap_or_default()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_bounce_on_the_next_day_returns_once_and_other_reports_return_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut smtp = smtp::SmtpServer::new(dir.path());
    smtp.listen("starttls", "smtp").await;
    let mut flags = smtp.node_flags("smtp");
    flags.push("--email-reply-to=reply@example.com".into());
    flags.push("--email-authserv-id=mx.example".into());
    let mut f = FilesFixture::start(dir.path(), &flags, 1).await;

    let first = f.answer_and_close("My lamp is broken").await;
    let mut emails = [smtp.next_email().await, smtp.next_email().await];
    emails.sort_by_key(|email| text_of(&email["text"]).contains("/survey?"));
    let [letter, survey] = emails.map(|email| text_of(&email["raw"]));

    let second = f.answer_and_close("So is my chair").await;
    let events = f.call("EventService/ListEvents", json!({})).await;
    assert_eq!(events.to_string().matches("CSAT").count(), 1, "{events}");
    for chat in [&first, &second] {
        wait_until("it is mailed", async || {
            f.describe_chat(chat).await["answerDelivery"] == "ANSWER_DELIVERY_MAILED"
        })
        .await;
    }

    jump_ahead(&mut f.nodes, 25).await;
    wait_until("the node serves", async || {
        f.try_call("EmailService/ListIgnoredEmails", json!({}))
            .await
            .status
            == 200
    })
    .await;
    let forged = letter.replace(&first, &second);
    for (action, raw) in [
        ("delayed", &letter),
        ("failed", &survey),
        ("failed", &forged),
    ] {
        let open = f.report_delivery(action, raw).await;
        assert!(open.is_empty(), "{action} {raw}: {open:?}");
    }

    let open = f.report_delivery("failed", &letter).await;
    assert_eq!(open[0]["previousChatId"], first);
    assert!(text_of(&open[0]["deliveryFailure"]).ends_with("5.2.2"));
    assert!(open[0]["customerWait"].is_object(), "{open:?}");
    assert_eq!(f.report_delivery("failed", &letter).await.len(), 1);

    check_block(&f, &second, &text_of(&open[0]["chatId"])).await;
}

/// Checks that a block covers the verified emails of its sender, and no forger's.
async fn check_block(f: &FilesFixture, blocked: &str, other: &str) {
    let request = json!({"requestId": unique_id(), "chatId": blocked});
    f.call("ContactService/BlockVisitor", request).await;
    assert_eq!(f.describe_chat(other).await["phase"], "CHAT_PHASE_CLOSED");

    let verified = format!("{PASS}\n\nAgain");
    assert_refused(
        f.post_email(0, KIM, SUPPORT_ADDRESS, &verified).await,
        "blocked",
    );
    assert_eq!(
        f.ask_support(0, KIM, "\nUnproven").await["result"],
        "EMAIL_RESULT_STORED"
    );
}
