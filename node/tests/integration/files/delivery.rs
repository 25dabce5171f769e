//! Tests mail servers that refuse, the operator's checks, and the pause after a restore.

use super::smtp::SmtpServer;
use super::*;
use crate::backup::{download_backup, restore_and_start};

impl FilesFixture {
    async fn wait_answer_delivery(&self, chat: &str, wanted: &str) {
        wait_until(wanted, async || {
            let request = json!({"chatId": chat});
            let shown = self.call("SupervisorService/GetChat", request).await;
            shown["chat"]["answerDelivery"] == format!("ANSWER_DELIVERY_{wanted}")
        })
        .await;
    }

    async fn change_address(&self, chat: &str, email: &str) {
        let request = json!({"requestId": unique_id(), "chatId": chat, "email": email});
        self.call("VisitorService/SetContactDetails", request).await;
    }

    /// Returns the names of the test's steps, and the last step.
    async fn send_test_email(&self, address: &str) -> (String, Value) {
        let request = json!({"address": address});
        let response = self.call("DeliveryService/SendTestEmail", request).await;

        let steps = response["steps"].as_array().unwrap();
        let names: Vec<_> = steps.iter().map(|step| text_of(&step["name"])).collect();
        (names.join(" "), steps.last().unwrap().clone())
    }

    async fn read_secret_digests(&self, node: usize) -> Value {
        let url = self.url(node, "/livechat.v1.AdminService/Diagnose");
        expect_json(curl(&["--json", "{}", &url]).await)["secretDigests"].take()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn only_a_refused_recipient_ends_the_retries() {
    let dir = tempfile::tempdir().unwrap();
    let mut smtp = SmtpServer::new(dir.path());
    smtp.listen("refuse-sender", "smtp").await;
    let mut f = FilesFixture::start(dir.path(), &smtp.node_flags("smtp"), 1).await;
    let chat = f.start_chat("v1", "kim@example.com").await;
    f.send_text(&chat, &f.as_anna(), "first answer").await;
    f.close_chat(&chat).await;

    f.wait_logged("sender: the SMTP server replied 550").await;
    f.wait_answer_delivery(&chat, "MAIL_QUEUED").await;
    let findings = f.read_findings().await;
    assert!(findings.contains("cannot send email: sender"), "{findings}");
    let (steps, last) = f.send_test_email("kim@example.com").await;
    assert_eq!(steps, "connect STARTTLS login sender");
    assert!(text_of(&last["fix"]).contains("--email-from"), "{last}");

    smtp.listen("starttls", "smtp").await;
    assert_eq!(smtp.next_email().await["to"], "kim@example.com");
    f.wait_answer_delivery(&chat, "MAILED").await;

    let chat = f.start_chat("v2", "unknown@example.com").await;
    f.send_text(&chat, &f.as_anna(), "second answer").await;
    f.wait_answer_delivery(&chat, "FAILED").await;
    assert!(!f.read_logs().contains("unknown@"));

    // The server lacks SMTPUTF8.
    f.change_address(&chat, "info@bücher.example").await;
    let email = smtp.next_email().await;
    assert_eq!(email["to"], "info@xn--bcher-kva.example");
    assert_eq!(email["ascii"], true);
    assert!(text_of(&email["text"]).contains("second answer"), "{email}");
    f.wait_answer_delivery(&chat, "MAILED").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_relay_without_tls_works_by_choice_and_secrets_are_compared() {
    let dir = tempfile::tempdir().unwrap();
    let mut smtp = SmtpServer::new(dir.path());
    smtp.listen("plain", "smtp").await;
    let f = FilesFixture::start(dir.path(), &smtp.node_flags("smtp+insecure"), 0).await;

    let (steps, last) = f.send_test_email("kim@example.com").await;
    assert_eq!(steps, "connect login sender recipient message");
    assert_ne!(last["failed"], true);
    assert_eq!(smtp.next_email().await["authenticated"], true);

    wait_until("the cluster has its key", async || {
        f.read_secret_digests(1).await["smtp-password"].is_string()
    })
    .await;
    let digests = f.read_secret_digests(1).await;
    assert_eq!(f.read_secret_digests(0).await, digests);

    smtp.write_password("hunter2");
    assert_ne!(f.read_secret_digests(0).await, digests);
    let findings = f.read_findings().await;
    assert!(findings.contains("cannot send email: login"), "{findings}");
    assert!(!(findings + &f.read_logs()).contains("hunter2"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_restored_cluster_sends_nothing_until_it_is_resumed() {
    let dir = tempfile::tempdir().unwrap();
    let mut smtp = SmtpServer::new(dir.path());
    let flags = smtp.node_flags("smtp");
    let mut f = FilesFixture::start(dir.path(), &flags, 1).await;
    let chat = f.start_chat("v1", "kim@example.com").await;
    f.send_text(&chat, &f.as_anna(), "an answer").await;
    f.close_chat(&chat).await;
    f.wait_answer_delivery(&chat, "MAIL_QUEUED").await;
    let file = dir.path().join("backup");
    download_backup(&f.nodes[0], None, &file).await;
    f.nodes.clear();

    smtp.listen("starttls", "smtp").await;
    let how = ["restore", "--from", file.to_str().unwrap()];
    let (mut restored, _) = restore_and_start(dir.path(), 7, &how);
    restored.kill();
    restored.arguments.extend(flags);
    restored.restart();
    wait_until("the node has the restored state", async || {
        restored.status().await.is_some_and(|s| s.leader_id == 7)
    })
    .await;
    f.nodes.push(restored);

    let findings = f.read_findings().await;
    assert!(findings.contains("deliveries are paused"), "{findings}");
    f.send_test_email("operator@example.com").await;
    assert_eq!(smtp.next_email().await["to"], "operator@example.com");

    let request = json!({"requestId": "resume", "paused": false});
    let resumed = f.call("DeliveryService/SetDeliveriesPaused", request).await;
    assert_eq!(resumed["waiting"], 1);
    assert_eq!(smtp.next_email().await["to"], "kim@example.com");
}
