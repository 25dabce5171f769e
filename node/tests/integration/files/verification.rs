//! Tests that a visitor's words reach only a verified address.

use super::smtp::SmtpServer;
use super::*;

async fn start_with_smtp(dir: &Path) -> (FilesFixture, SmtpServer) {
    let mut smtp = SmtpServer::new(dir);
    smtp.listen("starttls", "smtp").await;
    // No unread answer is mailed within an hour.
    let fixture = FilesFixture::start(dir, &smtp.node_flags("smtp"), 3_600_000).await;
    (fixture, smtp)
}

impl FilesFixture {
    pub(super) async fn set_address(&self, chat: &str, email: &str) -> CurlResponse {
        let request =
            json!({"requestId": unique_id(), "chatId": chat, "name": "Pills Kim", "email": email});
        self.try_call("VisitorService/SetContactDetails", request)
            .await
    }

    async fn request_code(&self, chat: &str, smtp: &mut SmtpServer) -> String {
        let request = json!({"requestId": unique_id(), "chatId": chat});
        self.call("VisitorService/SendVerificationCode", request)
            .await;

        let email = smtp.next_email().await;
        assert!(!email.to_string().contains("Pills"), "{email}");
        text_of(&email["subject"])[..6].to_owned()
    }

    /// Guesses under one request id, as an attacker would who hopes for uncounted retries.
    async fn guess_code(&self, chat: &str, code: &str) -> CurlResponse {
        let request = json!({"requestId": "guess", "chatId": chat, "code": code});
        self.try_call("VisitorService/VerifyEmail", request).await
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_signed_in_visitor_cannot_send_their_text_to_120_strangers() {
    let dir = tempfile::tempdir().unwrap();
    let (mut f, mut smtp) = start_with_smtp(dir.path()).await;

    let mut sent = 0;
    for round in 0..40 {
        let chat = f.start_chat("spammer", "").await;
        f.send_text(&chat, &VISITOR, "Pills for sale").await;
        f.send_text(&chat, &f.as_anna(), "No thanks").await;

        for number in 0..3 {
            let stranger = format!("stranger-{round}-{number}@example.com");
            let response = f.email_transcript(&chat, &stranger).await;
            if response.status != 200 {
                assert_fails(response, 429, "too many emails for one visitor");
                continue;
            }

            let email = smtp.next_email().await.to_string();
            assert!(
                email.contains("No thanks") && email.contains("not confirmed"),
                "{email}"
            );
            assert!(
                !email.contains("Pills") && !email.contains("chat.example.com"),
                "{email}"
            );
            sent += 1;
        }
        f.close_chat(&chat).await;
    }
    assert_eq!(sent, 10);

    let chat = f.start_chat("spammer", "").await;
    assert_fails(
        f.set_address(&chat, "stranger@example.com").await,
        429,
        "too many emails",
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn only_its_code_verifies_an_address() {
    let dir = tempfile::tempdir().unwrap();
    let (mut f, mut smtp) = start_with_smtp(dir.path()).await;
    let chat = f.start_chat("v1", "").await;
    f.send_text(&chat, &f.as_anna(), "Hello").await;

    expect_json(f.set_address(&chat, "own@example.com").await);
    let own_code = f.request_code(&chat, &mut smtp).await;
    expect_json(f.set_address(&chat, "kim@example.com").await);
    assert_fails(
        f.guess_code(&chat, &own_code).await,
        400,
        "ask for a new one",
    );

    let code = f.request_code(&chat, &mut smtp).await;
    for offset in 1..=5 {
        let wrong = format!("{:06}", (code.parse::<u32>().unwrap() + offset) % 1_000_000);
        assert_fails(f.guess_code(&chat, &wrong).await, 400, "code: is wrong");
    }
    assert_fails(f.guess_code(&chat, &code).await, 400, "ask for a new one");

    let code = f.request_code(&chat, &mut smtp).await;
    let typed = format!(" {} {}", &code[..3], &code[3..]);
    let verified = expect_json(f.guess_code(&chat, &typed).await);
    assert_eq!(verified["chat"]["contactDetails"]["emailVerified"], true);

    for (address, is_own) in [("kim@example.com", true), ("other@example.com", false)] {
        expect_json(f.email_transcript(&chat, address).await);
        let text = text_of(&smtp.next_email().await["text"]);
        for part in ["You: my question", "Hello Pills Kim,", "#link="] {
            assert_eq!(text.contains(part), is_own, "{part}: {text}");
        }
    }
}
