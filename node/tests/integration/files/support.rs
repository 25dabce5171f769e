//! Tests new email to a support address, with a real SMTP server for the answer.

use super::*;

const KIM: &str = "kim@example.com";
const QUESTION: &str = "Subject: =?utf-8?q?Gr=C3=B6=C3=9Fe?= 4111 1111 1111 1111\n\
    Message-ID: <first@kim.example>\nContent-Type: multipart/mixed; boundary=b\n\n\
    --b\n\nIs it large?\n--b\nContent-Disposition: attachment; filename=bill.txt\n\nBILL\n--b--";

impl FilesFixture {
    /// Posts an email to a node. `rest` has the further headers and the body.
    pub(super) async fn post_email(
        &self,
        node: usize,
        from: &str,
        to: &str,
        rest: &str,
    ) -> CurlResponse {
        let raw = format!("From: Kim Lee <{from}>\nTo: {to}\n{rest}\n");
        curl(&["--data-binary", &raw, &self.url(node, "/email")]).await
    }

    pub(super) async fn ask_support(&self, node: usize, from: &str, rest: &str) -> Value {
        expect_json(self.post_email(node, from, SUPPORT_ADDRESS, rest).await)
    }

    pub(super) async fn describe_chat(&self, chat: &str) -> Value {
        let request = json!({"chatId": chat});
        self.call("SupervisorService/GetChat", request).await["chat"].take()
    }

    pub(super) async fn list_emailed_entries(&self, chat: &str) -> Vec<Value> {
        let request = json!({"chatId": chat});
        let page = self.call("FileService/GetTranscript", request).await;
        let lines = page["lines"].as_array().unwrap().iter();
        let entries = lines.map(|line| line["entry"].clone());
        entries.filter(|entry| entry["byEmail"] == true).collect()
    }

    async fn answer_with_file(&self, chat: &str) {
        let epoch = self.anna.epoch;
        let query = format!("chat_id={chat}&name=sizes.txt&agent_id=anna&epoch={epoch}");
        let upload = expect_json(self.upload_file(&query, "SIZES").await);
        let messages = json!([{"text": "It is.", "attachmentReceipt": upload["receipt"]}]);
        expect_json(self.try_send(chat, &self.as_anna(), false, messages).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filling_disk_leaves_out_files_while_email_and_web_chat_go_on() {
    let dir = tempfile::tempdir().unwrap();
    let disk = rustix::fs::statvfs(dir.path()).unwrap();
    let free_mib = (disk.f_bavail * disk.f_frsize) >> 20;
    let mut flags = smtp::SmtpServer::new(dir.path()).node_flags("smtp");
    flags.push("--email-reply-to=reply@example.com".into());
    // About 1.6 reserves are free, which is too little for files and enough for short text.
    flags.push(format!("--disk-reserve-mib={}", free_mib * 5 / 8));
    let mut f = FilesFixture::start(dir.path(), &flags, 0).await;

    let stored = f.ask_support(0, KIM, QUESTION).await;
    assert_eq!(stored["result"], "EMAIL_RESULT_STORED");
    let chat = f.anna.accept_next().await;
    let entries = f.list_emailed_entries(&chat).await;
    assert!(text_of(&entries[0]["text"]).ends_with("Is it large?"));
    let notice = text_of(&entries[1]["text"]);
    assert!(
        notice.contains("bill.txt (the server is short of disk space"),
        "{notice}"
    );
    assert!(f.list_store("chats").is_empty());

    let web_chat = f.start_chat("v1", "").await;
    f.send_text(&web_chat, &VISITOR, "Hello").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_new_email_starts_one_unverified_chat_and_is_answered_in_its_thread() {
    let dir = tempfile::tempdir().unwrap();
    let (mut f, mut smtp) = start_mailing(dir.path()).await;
    let website_chat = f.start_chat("v1", KIM).await;

    // Three nodes get the same email at once.
    let deliveries = (0..3).map(|node| f.ask_support(node, KIM, QUESTION));
    let results = futures::future::join_all(deliveries).await;
    let chat = f.anna.accept_next().await;
    assert!(results.iter().all(|r| r["chatId"] == chat), "{results:?}");

    let entries = f.list_emailed_entries(&chat).await;
    assert_eq!(entries.len(), 2, "{entries:?}");
    let text = "Größe **** **** **** 1111\n\nIs it large?";
    assert_eq!(entries[0]["text"], text);
    let file = format!("chat_id={chat}&number={}", entries[1]["number"]);
    assert_eq!(f.download_file(&file).await.body, "BILL");

    let described = f.describe_chat(&chat).await;
    let details = json!({"name": "Kim Lee", "email": KIM});
    assert_eq!(described["contactDetails"], details);
    assert_eq!(described["channel"], "email");
    let known = f.describe_chat(&website_chat).await;
    assert_ne!(described["contactId"], known["contactId"]);

    f.answer_with_file(&chat).await;
    let answer = smtp.next_email().await;
    assert_eq!(answer["to"], KIM);
    assert_eq!(answer["subject"], "Re: Größe **** **** **** 1111");
    assert_eq!(answer["references"], "<first@kim.example>");
    assert_eq!(answer["files"], json!({"sizes.txt": "SIZES"}));

    // The signed address joins the chat. `From` alone does not.
    let reply = "Subject: Re: Size\n\nThanks";
    let both = format!("{SUPPORT_ADDRESS}, {}", text_of(&answer["reply_to"]));
    let joined = expect_json(f.post_email(1, KIM, &both, reply).await);
    assert_eq!(joined["chatId"], chat);
    let other = text_of(&f.ask_support(1, KIM, reply).await["chatId"]);
    let other = f.describe_chat(&other).await;
    assert_ne!(other["contactId"], described["contactId"]);

    f.close_chat(&chat).await;
    let survey = smtp.next_email().await;
    assert_eq!(survey["subject"], answer["subject"]);
    assert!(text_of(&survey["text"]).contains("/survey?"), "{survey}");

    let duplicate = json!({"result": "EMAIL_RESULT_DUPLICATE", "chatId": chat});
    assert_eq!(f.ask_support(2, KIM, QUESTION).await, duplicate);

    let automatic = json!({"result": "EMAIL_RESULT_AUTOMATIC"});
    for (from, header) in [
        (KIM, "Auto-Submitted: auto-replied"),
        (KIM, "List-Unsubscribe: <https://news.example/leave>"),
        (SUPPORT_ADDRESS, "Subject: A loop"),
    ] {
        let rest = format!("{header}\n\nText");
        assert_eq!(f.ask_support(0, from, &rest).await, automatic, "{header}");
    }
    let misdirected = f.post_email(0, KIM, "sales@example.com", QUESTION).await;
    assert_refused(misdirected, "unknown_address");
}
