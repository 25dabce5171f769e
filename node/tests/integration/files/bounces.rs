//! Tests that a mail server gets no error that would make it bounce an email.

use super::*;

const KIM: &str = "kim@example.com";

impl FilesFixture {
    async fn post_raw_email(&self, raw: &str) -> CurlResponse {
        let file = self.dir.join(unique_id());
        std::fs::write(&file, raw).unwrap();
        let data = format!("@{}", file.display());
        let url = self.url(0, "/email");
        // The helper would take the status 100 of a large upload for the response.
        curl(&["-H", "Expect:", "--data-binary", &data, &url]).await
    }

    async fn list_ignored_with(&self, reason: &str) -> Vec<Value> {
        let listed = self.call("EmailService/ListIgnoredEmails", json!({})).await;
        let lines = listed["emails"].as_array().unwrap().iter();
        lines
            .filter(|line| line["reason"] == reason)
            .cloned()
            .collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn every_email_reaches_a_chat_or_the_ignored_list() {
    let dir = tempfile::tempdir().unwrap();
    let (f, _smtp) = start_mailing(dir.path()).await;

    check_unread_emails(&f).await;
    check_flood(&f).await;
    check_forged_addresses(&f).await;
    check_long_recipient_lists(&f).await;
}

async fn check_unread_emails(f: &FilesFixture) {
    let head = format!("From: {KIM}\nTo: {SUPPORT_ADDRESS}\nSubject: Scan\n");
    let parts = "--b\n\n".repeat(300);
    for raw in [
        format!("{head}\n{}", "a".repeat(31_000_000)),
        format!("{head}Content-Type: multipart/mixed; boundary=b\n\n{parts}"),
        format!("{head}{}\nHello", "X-Filler: a\n".repeat(20_000)),
    ] {
        assert_refused(f.post_raw_email(&raw).await, "too_large");
    }

    let lines = f.list_ignored_with("too_large").await;
    assert_eq!(lines.len(), 3, "{lines:?}");
    for line in lines {
        assert_eq!(line["fromAddress"], KIM);
        assert_eq!(line["subject"], "Scan");
        assert_eq!(line["queueId"], "support");
    }

    let empty = format!("From: {KIM}\nTo: {SUPPORT_ADDRESS}\n\n");
    for raw in ["", "no email", "From: eve@evil.example\n\nHi", &empty] {
        assert_refused(f.post_raw_email(raw).await, "unreadable");
    }
    assert_eq!(f.list_ignored_with("unreadable").await.len(), 4);
}

async fn check_flood(f: &FilesFixture) {
    let forged = (0..24).map(|number| format!("forged{number}@example.com"));
    for from in std::iter::once(KIM.to_owned()).chain(forged) {
        let response = f.post_email(0, &from, "reply@example.com", "\nHi").await;
        assert_refused(response, "unknown_address");
    }

    let lines = f.list_ignored_with("unknown_address").await;
    let counted: u64 = lines.iter().filter_map(|line| line["count"].as_u64()).sum();
    assert!(lines.iter().any(|line| line["fromAddress"] == KIM));
    assert_eq!(counted, 5, "{lines:?}");
}

async fn check_forged_addresses(f: &FilesFixture) {
    for (from, reply_to) in [("eve@evil.example", KIM), (KIM, KIM)] {
        let head = format!("Reply-To: {reply_to}\nSubject: Buy");
        for number in 0..20 {
            f.ask_support(0, from, &format!("{head}\n\n{number}")).await;
        }
        let rest = format!("{head}\n\nMore");
        assert_refused(f.post_email(0, from, SUPPORT_ADDRESS, &rest).await, "limit");
    }

    let own = f.ask_support(0, KIM, "Subject: Lamp\n\nBroken").await;
    assert_eq!(own["result"], "EMAIL_RESULT_STORED");
}

async fn check_long_recipient_lists(f: &FilesFixture) {
    let others: Vec<_> = (0..150)
        .map(|number| format!("p{number}@example.org"))
        .collect();
    for header in ["Delivered-To", "X-Original-To", "Cc"] {
        let rest = format!("{header}: {SUPPORT_ADDRESS}\n\nBy {header}");
        let response = f.post_email(0, KIM, &others.join(",\n "), &rest).await;
        assert_eq!(expect_json(response)["result"], "EMAIL_RESULT_STORED");
    }
}
