//! Tests the export and erasure of people who wrote in the chats of others, and removed emails.

use meridian_proto::livechat::v1::ExportVisitorRequest;
use meridian_proto::livechat::v1::privacy_service_client::PrivacyServiceClient;

use super::*;
use crate::archive::{call_node, find_word, jump_ahead};

const KIM: &str = "kim@example.com";
const EVE: &str = "eve@example.com";
const PIA: &str = "pia@example.com";
const BOB: &str = "bob@work.example";
const CARL: &str = "carl@example.com";

/// Eve's email, with a copy to Carl and a file.
const EVE_EMAIL: &str = "Cc: carl@example.com, kim@example.com
Content-Type: multipart/mixed; boundary=b

--b
Content-Type: text/plain

EveWord

> KimQuestion
--b
Content-Type: text/plain
Content-Disposition: attachment; filename=EveFile.txt

content
--b--";

impl FilesFixture {
    pub(super) async fn deliver_email(&self, from: &str, to: &str, rest: &str) -> String {
        text_of(&expect_json(self.post_email(0, from, to, rest).await)["chatId"])
    }

    /// Returns the `Debug` form of an export.
    pub(super) async fn export_person(&self, email: &str, chat: &str) -> String {
        let request = ExportVisitorRequest {
            email: email.into(),
            chat_id: chat.into(),
            ..Default::default()
        };
        let mut parts = call_node(&self.nodes[0], request, async |c, r| {
            PrivacyServiceClient::new(c).export_visitor(r).await
        })
        .await;

        let mut text = String::new();
        while let Some(part) = parts.message().await.expect("a part") {
            text += &format!("{part:?}");
        }
        text
    }

    /// Exports and erases a person, whose `words` are in another person's chat.
    async fn erase_correspondent(&self, email: &str, chat: &str, words: &[&str]) {
        let export = self.export_person(email, "").await;
        assert!(
            !export.contains(KIM) && !export.contains("KimQ"),
            "{export}"
        );
        assert!(!export.contains("KimWord"), "{export}");

        let request = json!({"email": email.to_uppercase()});
        let preview = self.call("PrivacyService/PreviewErasure", request.clone());
        let loss = preview.await["losses"][0].take();
        assert_eq!(loss["kind"], "LOSS_KIND_SHARED_CHATS", "{email}");
        assert_eq!(loss["count"], 1, "{email}");

        let erased = self.call("PrivacyService/EraseVisitor", request).await;
        assert_eq!(erased["redactedChatIds"], json!([chat]), "{email}");
        assert!(erased["chatIds"].is_null(), "{erased}");

        let rest = self.export_person("", chat).await;
        assert!(rest.contains(KIM), "{rest}");
        for word in words.iter().chain([&email]) {
            assert!(export.contains(word), "{word} is not in {export}");
            assert!(!rest.contains(word), "{word} is in {rest}");
        }
        assert_eq!(self.export_person(email, "").await, "");
    }

    async fn is_found(&self, word: &str) -> bool {
        let request = json!({"query": word});
        let found = self.try_call("HistoryService/SearchChats", request).await;
        found.status == 200 && found.body.contains("chatId")
    }

    fn is_archived(&self, word: &str) -> bool {
        let mut files = find_word(&self.dir, word).into_iter();
        files.any(|path| path.extension().is_some_and(|end| end == "chats"))
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_erasure_reaches_everybody_who_wrote_and_keeps_the_customer() {
    let dir = tempfile::tempdir().unwrap();
    let (mut f, mut smtp) = start_mailing(dir.path()).await;

    let chat = f.deliver_email(KIM, SUPPORT_ADDRESS, "\nKimQuestion").await;
    f.anna.accept_next().await;
    f.send_text(&chat, &f.as_anna(), "Which account?").await;
    let address = text_of(&smtp.next_email().await["reply_to"]);
    let reply = format!("Cc: {CARL}\nReply-To: {PIA}\n\nKimWord\n\n> From: <{EVE}>\n> EveWord");
    for (from, rest) in [(EVE, EVE_EMAIL), (PIA, "\nPiaWord"), (KIM, reply.as_str())] {
        assert_eq!(f.deliver_email(from, &address, rest).await, chat);
    }

    // An open chat.
    assert_eq!(f.list_store("chats").len(), 1);
    f.erase_correspondent(EVE, &chat, &["EveWord", "EveFile"])
        .await;
    assert!(f.list_store("chats").is_empty());
    let export = f.export_person("", &chat).await;
    let mut entries = export.split("ConversationEntry {");
    let removal = entries.find(|entry| entry.contains("kind: Removal"));
    assert!(
        removal.expect("a removal").contains("author: None"),
        "{export}"
    );
    wait_until("the customer is found", async || {
        f.is_found("KimWord").await
    })
    .await;
    assert!(!f.is_found("EveWord").await);

    // A closed chat, whose first author named another address in `Reply-To`.
    let rest = format!("Reply-To: {KIM}\nSubject: BobSubject\n\nBobWord");
    let other = f.deliver_email(BOB, SUPPORT_ADDRESS, &rest).await;
    f.close_chat(&other).await;
    f.erase_correspondent(BOB, &other, &["BobSubject", "BobWord"])
        .await;

    // An archived chat, with a writer and a person on copy.
    f.close_chat(&chat).await;
    jump_ahead(&mut f.nodes, 49).await;
    assert!(f.is_archived("PiaWord"));
    f.erase_correspondent(PIA, &chat, &["PiaWord"]).await;
    f.erase_correspondent(CARL, &chat, &[]).await;

    jump_ahead(&mut f.nodes, 74).await;
    for word in ["PiaWord", PIA, CARL, "EveWord", "BobWord"] {
        assert!(!f.is_archived(word), "{word}");
    }
    let kept = f.export_person("", &chat).await;
    for word in ["KimQuestion", "Which account?", "KimWord"] {
        assert!(kept.contains(word), "{word} is not in {kept}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_removed_first_email_and_an_erased_visitor_leave_no_copy() {
    let dir = tempfile::tempdir().unwrap();
    let (mut f, _smtp) = start_mailing(dir.path()).await;

    // Erasure by visitor id and by chat id deletes only that person's ignored emails.
    let kims = f.start_chat("kim", KIM).await;
    let pias = f.start_chat("pia", PIA).await;
    for from in [KIM, PIA, EVE] {
        let rest = format!("Auto-Submitted: auto-replied\n\n{from} is away");
        f.ask_support(0, from, &rest).await;
    }
    let visitor = f.describe_chat(&kims).await["contactId"].take();
    for (request, left) in [
        (json!({"visitorId": visitor}), 2),
        (json!({"chatId": pias}), 1),
    ] {
        f.call("PrivacyService/EraseVisitor", request).await;
        let listed = f.call("EmailService/ListIgnoredEmails", json!({})).await;
        assert_eq!(listed["emails"].as_array().unwrap().len(), left, "{listed}");
        assert!(listed.to_string().contains(EVE), "{listed}");
    }

    // Eve has no chat, only an ignored email.
    assert!(f.export_person(EVE, "").await.contains(EVE));
    assert_eq!(f.export_person(PIA, "").await, "");
    let preview = f.call("PrivacyService/PreviewErasure", json!({"email": EVE}));
    let text = preview.await["losses"][0]["text"].take();
    assert_eq!(text, "erases 1 line of ignored email");
    let erased = f
        .call("PrivacyService/EraseVisitor", json!({"email": EVE}))
        .await;
    assert_eq!(erased["ignoredEmailCount"], 1, "{erased}");
    assert_eq!(f.export_person(EVE, "").await, "");

    let mut config = f.call("AdminService/GetConfiguration", json!({})).await;
    config["configuration"]["queues"][0]["autoAccept"] = json!(true);
    let request = json!({"requestId": unique_id(), "put": config["configuration"]});
    f.call("AdminService/ApplyConfiguration", request).await;

    let first = "Message-ID: <1@example.com>\nSubject: FirstSubject\n\nFirstWord";
    let chat = f.deliver_email(BOB, SUPPORT_ADDRESS, first).await;
    for word in ["SecondWord", "ThirdWord"] {
        let rest = format!("References: <1@example.com>\n\n{word}");
        assert_eq!(f.deliver_email(BOB, SUPPORT_ADDRESS, &rest).await, chat);
    }
    let emails = f.list_emailed_entries(&chat).await;
    assert_ne!(emails[0]["number"], 1, "the agent must join first");

    for (email, has_topic) in [(&emails[1], true), (&emails[0], false)] {
        let removal = json!({"chatId": chat, "number": email["number"], "staff": f.as_anna()});
        f.call("ConversationService/RemoveMessage", removal).await;
        assert_eq!(f.describe_chat(&chat).await["topic"].is_string(), has_topic);
    }
    wait_until("the chat is found", async || f.is_found("ThirdWord").await).await;
    for word in ["FirstSubject", "FirstWord", "SecondWord"] {
        assert!(!f.is_found(word).await, "{word}");
    }
}
