//! Tests what the staff and hooks see of an email whose sender is unverified.

use super::smtp::SmtpServer;
use super::*;
use crate::hooks::{Receiver, format_key};

const PASS: &str = "Authentication-Results: mx.example; dmarc=pass header.from=example.com";
const FAIL: &str = "Authentication-Results: mx.example; dmarc=fail header.from=example.com";

/// A cluster that trusts `mx.example`, and sends each message to a hook.
struct CheckingCluster {
    f: FilesFixture,
    smtp: SmtpServer,
    receiver: Receiver,
}

impl CheckingCluster {
    async fn start(dir: &Path) -> Self {
        let mut smtp = SmtpServer::new(dir);
        smtp.listen("starttls", "smtp").await;
        let port = meridian_local_cluster::free_ports(1).unwrap()[0].port();
        let receiver = Receiver::start(port, "").await;
        std::fs::write(dir.join("secrets/url"), format!("http://localhost:{port}/")).unwrap();
        std::fs::write(dir.join("secrets/new"), format_key(2)).unwrap();

        let mut flags = smtp.node_flags("smtp");
        flags.push("--email-reply-to=reply@example.com".into());
        flags.push("--email-authserv-id=mx.example".into());
        flags.push("--allow-private-destinations=127.0.0.1".into());
        let f = FilesFixture::start(dir, &flags, 1).await;

        let mut config = f.call("AdminService/GetConfiguration", json!({})).await;
        config["configuration"]["workspace"]["hooks"] = json!([{
            "id": "crm", "urlSecret": "url", "signingSecrets": ["new"],
            "events": ["message_added"], "includeContact": true,
        }]);
        let request = json!({"requestId": unique_id(), "put": config["configuration"]});
        f.call("AdminService/ApplyConfiguration", request).await;
        Self { f, smtp, receiver }
    }

    /// Starts and answers a chat with a verified address. Returns it with its reply address.
    async fn start_verified_chat(&mut self, address: &str) -> (String, String) {
        let request = json!({
            "requestId": unique_id(), "queueId": "support", "languages": ["en"],
            "visitorId": unique_id(), "topic": "my question",
            "contactDetails": {"email": address, "emailVerified": true},
        });
        self.f.call("VisitorService/StartChat", request).await;
        let chat = self.f.anna.accept_next().await;

        let anna = self.f.as_anna();
        self.f.send_text(&chat, &anna, "Which account?").await;
        let email = self.smtp.next_email().await;
        (chat, text_of(&email["reply_to"]))
    }

    /// Posts an email, and returns the data of its call to the hook.
    async fn receive(&mut self, from: &str, to: &str, headers: &str) -> Value {
        let text = format!("Refund {}", unique_id().replace('0', "o"));
        let rest = format!("{headers}\n\n{text}");
        expect_json(self.f.post_email(0, from, to, &rest).await);

        for _ in 0..100 {
            let data = self.receiver.next_event().await["data"].take();
            if data["messageAdded"]["text"] == text {
                return data;
            }
        }
        panic!("the hook did not get {text}");
    }

    /// Checks each place that can call a chat's visitor verified. `hooked` is a call's data.
    async fn expect_verified(&self, chat: &str, hooked: &Value, expected: bool) {
        let described = self.f.describe_chat(chat).await;
        let request = json!({"chatId": chat});
        let lookup = self.f.call("HookService/LookUpCustomer", request).await;

        let marks = [
            hooked["contact"]["idVerified"] == true,
            hooked["contact"]["emailVerified"] == true,
            described["contactDetails"]["emailVerified"] == true,
            described["hasUnverifiedMessage"] != true,
            lookup["verified"] == true,
        ];
        assert_eq!(marks, [expected; 5], "{hooked}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_an_unverified_email_is_marked_and_never_stands_beside_verified() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = CheckingCluster::start(dir.path()).await;
    let forged_below = format!("{FAIL}\n{PASS}");
    let redirected = format!("{PASS}\nReply-To: eve@evil.example");

    for (customer, from, headers, verdict) in [
        ("kim@example.com", "kim@example.com", FAIL, "unverified"),
        (
            "lu@example.com",
            "lu@example.com",
            forged_below.as_str(),
            "unverified",
        ),
        (
            "mo@example.com",
            "mo@example.com",
            redirected.as_str(),
            "unverified",
        ),
        // A colleague's pass proves the colleague, and not the customer.
        ("noa@example.com", "eve@example.com", PASS, "verified"),
    ] {
        let (chat, address) = cluster.start_verified_chat(customer).await;
        let own = cluster.receive(customer, &address, PASS).await;
        assert!(own["messageAdded"]["unverified"].is_null(), "{own}");
        cluster.expect_verified(&chat, &own, true).await;

        let other = cluster.receive(from, &address, headers).await;
        assert_eq!(other["messageAdded"]["unverified"], true, "{headers}");
        cluster.expect_verified(&chat, &other, false).await;

        let request = json!({"chatId": chat});
        let page = cluster.f.call("FileService/GetTranscript", request).await;
        let transcript = text_of(&page["text"]);
        let origin = format!("(by {verdict} email from {from})");
        assert!(transcript.contains(&origin), "{transcript}");

        // The customer's next email does not vouch for the one before it.
        let later = cluster.receive(customer, &address, PASS).await;
        assert!(later["messageAdded"]["unverified"].is_null(), "{later}");
        cluster.expect_verified(&chat, &later, false).await;
    }

    // Only a verified email to a support address offers its other recipients as copies.
    let first = format!("{PASS}\nMessage-ID: <1@example.com>\nCc: pia@example.com");
    let forged = format!("{FAIL}\nReferences: <1@example.com>\nCc: eve@evil.example");
    for headers in [first, forged] {
        cluster
            .receive("ola@example.com", SUPPORT_ADDRESS, &headers)
            .await;
    }
    let chat = cluster.f.anna.accept_next().await;
    let entries = cluster.f.list_emailed_entries(&chat).await;
    assert_eq!(entries[0]["envelope"]["senderCheck"], "SENDER_CHECK_PASSED");
    assert_eq!(entries[1]["envelope"]["senderCheck"], "SENDER_CHECK_FAILED");

    let anna = cluster.f.as_anna();
    for (copy, status) in [("eve@evil.example", 400), ("pia@example.com", 200)] {
        let messages = json!([{"text": "Done", "copies": [copy]}]);
        let response = cluster.f.try_send(&chat, &anna, false, messages).await;
        assert_eq!(response.status, status, "{response:?}");
    }
}
