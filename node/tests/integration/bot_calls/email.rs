//! Checks that no bot carries a visitor's text to a stranger's mailbox.

use meridian_proto::livechat::v1::file_service_client::FileServiceClient;
use serde_json::json;

use super::*;
use crate::files::smtp::SmtpServer;

const ADVERT: &str = "Cheap pills";

/// Gives a chat the advert as its name, and a stranger's address.
async fn name_stranger(chat: &TestChat<'_>, address: &str) {
    let request = SetContactDetailsRequest {
        request_id: "stranger".into(),
        chat_id: chat.id.clone(),
        name: Some(ADVERT.into()),
        email: Some(address.into()),
        ..Default::default()
    };
    let mut client = VisitorServiceClient::new(chat.node.channel.clone());
    client.set_contact_details(request).await.unwrap();
}

/// Waits for the bot's advert. The next email must be a transcript without it.
async fn check_mailbox(chat: &TestChat<'_>, address: &str, smtp: &mut SmtpServer) {
    chat.wait_entry(|entry| is_from_bot(entry) && format!("{entry:?}").contains(ADVERT))
        .await;

    let request = EmailTranscriptRequest {
        request_id: address.into(),
        chat_id: chat.id.clone(),
        address: address.into(),
        ..Default::default()
    };
    let mut client = FileServiceClient::new(chat.node.channel.clone());
    client.email_transcript(request).await.unwrap();

    let email = smtp.next_email().await;
    assert_eq!(email["to"], address);
    let email = email.to_string();
    assert!(email.contains("not confirmed"), "{email}");
    assert!(!email.contains(ADVERT), "{email}");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_bot_mails_a_visitors_text_to_an_unverified_address() {
    let dir = tempfile::tempdir().unwrap();
    let mut smtp = SmtpServer::new(dir.path());
    smtp.listen("starttls", "smtp").await;
    write_bot_secrets(dir.path());
    let flags = smtp.node_flags("smtp");
    let mut flags = Vec::from_iter(flags.iter().map(String::as_str));
    flags.push("--allow-private-destinations=127.0.0.1");
    let nodes = start_cluster_with(dir.path(), &flags).await;

    let mut server = BotServer::start().await;
    let own = BotResponder {
        agent: "own".into(),
        kind: BotKind::Answers.into(),
        ..Default::default()
    };
    let webhook = build_webhook("robo", &server.url);
    let bots = [own, webhook, build_model("sage", &server.url)];
    configure_bots(&nodes, bots.map(|bot| (bot, 300)).into()).await;

    // The saved reply names the visitor.
    let chat = TestChat::start(&nodes[0], "own", "opening hours").await;
    name_stranger(&chat, "own@example.com").await;
    chat.wait_entry(is_from_bot).await;
    chat.send_text("1").await;
    check_mailbox(&chat, "own@example.com", &mut smtp).await;

    let output = json!({"say": ADVERT, "then": "wait"}).to_string();
    let completion = json!({"finish_reason": "stop", "message": {"content": output}});
    let choices = json!({"say": "Which?", "choices": [ADVERT]});
    let file = json!({"say": format!("I got {ADVERT}.pdf"), "then": "close"});
    for (bot, topic, answer) in [
        ("sage", "echo", json!({"choices": [completion]})),
        ("robo", "choice", choices),
        ("robo", "file", file),
    ] {
        let address = format!("{topic}@example.com");
        let chat = TestChat::start(&nodes[0], bot, topic).await;
        name_stranger(&chat, &address).await;
        server.next_call().await.respond(200, answer.to_string());
        check_mailbox(&chat, &address, &mut smtp).await;
    }
}
