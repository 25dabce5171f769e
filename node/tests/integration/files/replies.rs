//! Tests replies by email: a real SMTP server gets the email, and curl posts the reply.

use super::smtp::SmtpServer;
use super::*;
use crate::backup::{download_backup, restore_and_start};

const ADDRESS: &str = "kim@example.com";
const REPLY_FLAG: &str = "--email-reply-to=Reply@example.com";

/// A chat whose answer was mailed.
struct MailedChat {
    f: FilesFixture,
    smtp: SmtpServer,
    chat: String,
    email: Value,
}

impl MailedChat {
    async fn start(dir: &Path) -> Self {
        let mut smtp = SmtpServer::new(dir);
        smtp.listen("starttls", "smtp").await;
        let mut flags = smtp.node_flags("smtp");
        flags.push(REPLY_FLAG.into());

        let mut f = FilesFixture::start(dir, &flags, 1).await;
        let chat = f.start_chat("v1", ADDRESS).await;
        f.send_text(&chat, &f.as_anna(), "Which order?").await;
        let email = smtp.next_email().await;
        Self {
            f,
            smtp,
            chat,
            email,
        }
    }

    fn reply_address(&self) -> String {
        text_of(&self.email["reply_to"])
    }

    /// Posts an email to the last node.
    async fn post(&self, to: &str, headers: &str, body: &str) -> CurlResponse {
        let file = self.f.dir.join(unique_id());
        let raw = format!("From: Kim <{ADDRESS}>\nTo: Help <{to}>\n{headers}\n\n{body}\n");
        std::fs::write(&file, raw).unwrap();
        curl(&[
            "--data-binary",
            &format!("@{}", file.display()),
            &self.f.url(self.f.nodes.len() - 1, "/email"),
        ])
        .await
    }

    /// Replies with a `Message-ID` that depends on the text alone.
    async fn reply(&self, text: &str) -> CurlResponse {
        self.post(&self.reply_address(), "Message-ID: <1@example.com>", text)
            .await
    }

    async fn list_mailed(&self, chat: &str) -> Vec<Value> {
        let page = self
            .f
            .call("FileService/GetTranscript", json!({"chatId": chat}))
            .await;
        let entries = page["lines"]
            .as_array()
            .unwrap()
            .iter()
            .map(|line| line["entry"].clone());
        entries.filter(|entry| entry["byEmail"] == true).collect()
    }

    async fn read_chat(&self, chat: &str) -> Value {
        self.f
            .call("SupervisorService/GetChat", json!({"chatId": chat}))
            .await["chat"]
            .take()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_reply_joins_its_chat_once_with_its_quote_and_files() {
    let dir = tempfile::tempdir().unwrap();
    let mut m = MailedChat::start(dir.path()).await;
    let address = m.reply_address();
    assert!(address.find('@').unwrap() <= 64, "{address}");
    assert!(text_of(&m.email["html"]).contains("Or reply to this email."));

    let quote: Vec<_> = text_of(&m.email["text"])
        .lines()
        .map(|line| format!("> {line}"))
        .collect();
    let body = format!(
        "--b\n\nOrder 77, card 4111 1111 1111 1111\n\nOn 12/25/26 14:03, Help wrote:\n{}\n\
         > 4111111111111111\n--b\nContent-Disposition: attachment; filename=bill.txt\n\nBILL\n\
         --b\nContent-Disposition: attachment; filename=setup.exe\n\nMZ\n--b--",
        quote.join("\n")
    );
    let headers = "Content-Type: multipart/mixed; boundary=b";
    let stored = expect_json(m.post(&address.to_uppercase(), headers, &body).await);
    assert_eq!(
        stored,
        json!({"result": "EMAIL_RESULT_STORED", "chatId": m.chat})
    );

    let entries = m.list_mailed(&m.chat).await;
    let quoted = text_of(&entries[0]["quotedText"]);
    assert_eq!(entries[0]["text"], "Order 77, card **** **** **** 1111");
    assert!(
        quoted.contains("Which order?") && quoted.contains("#link=…\n"),
        "{quoted}"
    );
    assert!(quoted.ends_with("************1111"), "{quoted}");
    let refusal = text_of(&entries[2]["text"]);
    let reason = "[File not accepted: setup.exe (this type of file is not allowed;";
    assert!(refusal.starts_with(reason), "{refusal}");
    let file = format!("chat_id={}&number={}", m.chat, entries[1]["number"]);
    assert_eq!(m.f.download_file(&file).await.body, "BILL");

    // The core has forgotten the first sender after these.
    for number in 0..9 {
        expect_json(m.reply(&format!("more {number}")).await);
    }
    let repeated = expect_json(m.post(&address, headers, &body).await);
    assert_eq!(repeated["result"], "EMAIL_RESULT_DUPLICATE");
    let away = expect_json(
        m.post(&address, "Auto-Submitted: auto-replied", "Away")
            .await,
    );
    assert_eq!(away["result"], "EMAIL_RESULT_AUTOMATIC");
    assert_refused(m.reply(&"long ".repeat(70_000)).await, "too_large");
    assert_eq!(m.list_mailed(&m.chat).await.len(), 12);

    m.f.send_text(&m.chat, &m.f.as_anna(), "Thanks").await;
    let second = m.smtp.next_email().await;
    assert!(second["references"].is_string());
    assert_eq!(second["references"], m.email["references"]);

    // An address that proves nothing starts a chat of its own.
    let other = m.f.start_chat("v2", ADDRESS).await;
    let forged = address.replace(&m.chat, &other);
    let forged = expect_json(m.post(&forged, "Subject: Hi", "Forged").await);
    assert_ne!(forged["chatId"], other);
    expect_json(m.f.set_address(&m.chat, "other@example.com").await);
    assert_ne!(expect_json(m.reply("Stale").await)["chatId"], m.chat);
}

/// Returns a part of an email whose boundary is `b`.
fn format_part(media_type: &str, disposition: &str, name: &str, content: &str) -> String {
    format!(
        "--b\nContent-Type: {media_type}\n\
         Content-Disposition: {disposition}; filename={name}\n\n{content}\n"
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn icons_are_stored_once_and_leave_room_for_attachments() {
    let dir = tempfile::tempdir().unwrap();
    let m = MailedChat::start(dir.path()).await;
    let post = async |text: &str, icons: std::ops::Range<u32>, files: &[(&str, &str)]| {
        let mut body = format!("--b\n\n{text}\n");
        for icon in icons {
            body += &format_part("image/gif", "inline", "icon.gif", &format!("GIF89a{icon}"));
        }
        for (name, content) in files {
            body += &format_part("application/octet-stream", "attachment", name, content);
        }
        let headers = "Content-Type: multipart/mixed; boundary=b";
        expect_json(m.post(&m.reply_address(), headers, &(body + "--b--")).await);
    };

    for number in 1..5 {
        post(&format!("Mail {number}"), 0..5, &[]).await;
    }
    post("Mail 5", 0..5, &[("contract.pdf", "%PDF-1")]).await;
    assert_eq!(m.list_mailed(&m.chat).await.len(), 5 + 5 + 1);

    post("Many icons", 5..30, &[("terms.pdf", "%PDF-2")]).await;
    let files = [
        ("voice.aac", "A"),
        ("voice.amr", "B"),
        ("voice.m4a", "C"),
        ("voice.opus", "D"),
        ("photo.dat", "GIF89a"),
        ("empty.txt", ""),
    ];
    post("Files", 0..5, &files).await;

    let entries = m.list_mailed(&m.chat).await;
    let names = entries
        .iter()
        .filter_map(|e| e["attachment"]["name"].as_str());
    let names: Vec<_> = names.filter(|name| *name != "icon.gif").collect();
    assert_eq!(
        names.join(" "),
        "contract.pdf terms.pdf voice.aac voice.amr voice.m4a voice.opus photo.dat.gif"
    );
    let texts: String = entries.iter().filter_map(|e| e["text"].as_str()).collect();
    for reason in ["icon.gif (too many files)", "empty.txt (is empty;"] {
        assert!(texts.contains(reason), "{texts}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_replies_after_the_close_share_one_linked_chat_until_their_limit() {
    let dir = tempfile::tempdir().unwrap();
    let m = MailedChat::start(dir.path()).await;
    m.f.close_chat(&m.chat).await;

    let (first, second) = tokio::join!(m.reply("One"), m.reply("Two"));
    let next = text_of(&expect_json(first)["chatId"]);
    assert_ne!(next, m.chat);
    assert_eq!(expect_json(second)["chatId"], next);
    assert_eq!(m.list_mailed(&next).await.len(), 2);

    let old = m.read_chat(&m.chat).await;
    let new = m.read_chat(&next).await;
    assert_eq!(new["contactId"], old["contactId"]);
    assert_eq!(new["contactDetails"]["email"], ADDRESS);
    assert!(["One", "Two"].contains(&&*text_of(&new["topic"])), "{new}");

    // A responder without headers.
    for number in 3..=20 {
        expect_json(m.reply(&format!("I am away ({number})")).await);
    }
    assert_refused(m.reply("I am away (21)").await, "limit");

    m.f.close_chat(&next).await;
    let repeated = expect_json(m.reply("One").await);
    assert_eq!(
        repeated,
        json!({"result": "EMAIL_RESULT_DUPLICATE", "chatId": next})
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_reply_after_a_restore_starts_an_unverified_chat() {
    let dir = tempfile::tempdir().unwrap();
    let mut m = MailedChat::start(dir.path()).await;
    let file = dir.path().join("backup");
    download_backup(&m.f.nodes[0], None, &file).await;
    m.f.nodes.clear();

    let how = ["restore", "--from", file.to_str().unwrap()];
    let (mut restored, _) = restore_and_start(dir.path(), 7, &how);
    restored.kill();
    restored.arguments.extend(m.smtp.node_flags("smtp"));
    restored.arguments.push(REPLY_FLAG.into());
    restored.restart();
    wait_until("the node has the restored state", async || {
        restored.status().await.is_some_and(|s| s.leader_id == 7)
    })
    .await;
    m.f.nodes.push(restored);

    let old = m.read_chat(&m.chat).await;
    let after_the_backup = m.reply_address().replace(&m.chat, "unknown");
    for (to, text) in [(m.reply_address(), "One"), (after_the_backup, "Two")] {
        let stored = expect_json(m.post(&to, "Subject: Re", text).await);
        let chat = text_of(&stored["chatId"]);
        let new = m.read_chat(&chat).await;

        assert_eq!(new["queueId"], "support");
        assert_ne!(new["contactId"], old["contactId"]);
        assert_eq!(new["contactDetails"]["email"], ADDRESS);
        assert_eq!(m.list_mailed(&chat).await.len(), 1);
    }

    let other = m.post("other@example.com", "Subject: Hi", "Three").await;
    assert_refused(other, "unknown_address");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn the_reply_of_a_blocked_visitor_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let m = MailedChat::start(dir.path()).await;

    let request = json!({"requestId": unique_id(), "chatId": m.chat});
    m.f.call("ContactService/BlockVisitor", request).await;

    assert_refused(m.reply("Let me in").await, "blocked");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_bounce_marks_the_answer_as_failed() {
    let dir = tempfile::tempdir().unwrap();
    let m = MailedChat::start(dir.path()).await;
    let has_delivery = async |wanted: &str| m.read_chat(&m.chat).await["answerDelivery"] == wanted;
    wait_until("it is mailed", async || {
        has_delivery("ANSWER_DELIVERY_MAILED").await
    })
    .await;

    let report = format!(
        "--b\nContent-Type: message/delivery-status\n\nAction: failed\n\
         --b\nContent-Type: text/rfc822-headers\n\nReply-To: {}\n\n--b--",
        m.reply_address()
    );
    let headers = "Content-Type: multipart/report; boundary=b";
    expect_json(m.post("help@example.com", headers, &report).await);

    wait_until("it failed", async || {
        has_delivery("ANSWER_DELIVERY_FAILED").await
    })
    .await;
    assert!(m.list_mailed(&m.chat).await.is_empty());
}
