//! Checks that no bot carries a visitor's text to a stranger's mailbox, or keeps a loop going.

use meridian_proto::livechat::v1::email_service_client::EmailServiceClient;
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
#[ignore = "needs aiosmtpd"]
async fn no_bot_mails_a_visitors_text_to_an_unverified_address() {
    let dir = tempfile::tempdir().unwrap();
    let mut smtp = SmtpServer::new(dir.path());
    smtp.listen("starttls", "smtp").await;
    write_bot_secrets(dir.path());
    let flags = smtp.node_flags("smtp");
    let mut flags = Vec::from_iter(flags.iter().map(String::as_str));
    flags.push("--allow-private-destinations=127.0.0.1");
    let nodes = crate::cluster::start_steady_cluster(dir.path(), &flags).await;

    let mut server = BotServer::start().await;
    let own = BotResponder {
        agent: "own".into(),
        kind: BotKind::Answers.into(),
        ..Default::default()
    };
    let webhook = build_webhook("robo", &server.url);
    allow_api_key(dir.path(), &[server.url.as_str()]);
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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs aiosmtpd"]
async fn a_turn_or_an_email_that_panics_fails_alone() {
    let mut company = Company::start("example.com").await;
    let node = &company.nodes[0];

    let poisoned = TestChat::start(node, "own", "panic in job").await;
    poisoned.wait_failure().await;
    let sound = TestChat::start(node, "own", "opening hours").await;
    sound.wait_entry(is_from_bot).await;

    // The chat has gone to people. Its transcript needs a reply.
    let mut anna = sign_on_anna(&company.nodes).await;
    assert_eq!(anna.accept_next().await, poisoned.id);
    anna.greet_visitor(&node.channel, &poisoned.id).await;

    for (chat, address) in [(&poisoned, "kim@example.org"), (&sound, "lee@example.org")] {
        let request = EmailTranscriptRequest {
            request_id: address.into(),
            chat_id: chat.id.clone(),
            address: address.into(),
            ..Default::default()
        };
        let mut client = FileServiceClient::new(node.channel.clone());
        client.email_transcript(request).await.unwrap();
    }

    assert_eq!(company.smtp.next_email().await["to"], "lee@example.org");
    wait_until("the other email has failed for good", async || {
        let logs: String = company.nodes.iter().map(Process::log).collect();
        let mut failures = logs.lines().filter(|line| line.contains("delivery failed"));
        failures.any(|line| line.contains("rejected") && line.contains("hit a bug"))
    })
    .await;
    company.nodes.iter_mut().for_each(Process::assert_alive);
}

/// A cluster whose answer bot has the queue of its support address.
struct Company {
    nodes: Vec<Process>,
    smtp: SmtpServer,
    _dir: tempfile::TempDir,
}

impl Company {
    async fn start(domain: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut smtp = SmtpServer::new(dir.path());
        smtp.listen("starttls", "smtp").await;
        let mut flags = smtp.node_flags("smtp");
        flags.retain(|flag| !flag.starts_with("--email-from"));
        flags.push(format!("--email-from=help@{domain}"));
        flags.push(format!("--email-reply-to=help@{domain}"));
        let flags = Vec::from_iter(flags.iter().map(String::as_str));
        let nodes = start_cluster_with(dir.path(), &flags).await;

        let bot = BotResponder {
            agent: "own".into(),
            kind: BotKind::Answers.into(),
            ..Default::default()
        };
        configure_bots(&nodes, vec![(bot, 300)]).await;
        Self {
            nodes,
            smtp,
            _dir: dir,
        }
    }

    /// Lets the bot answer a customer with a verified address, and returns that email.
    async fn answer_customer(&mut self, name: &str, address: &str) -> Value {
        let request = StartChatRequest {
            request_id: name.into(),
            visitor_id: name.into(),
            queue_id: "own".into(),
            languages: vec!["en".into()],
            topic: "opening hours".into(),
            contact_details: Some(ContactDetails {
                email: address.into(),
                email_verified: true,
                ..Default::default()
            }),
            ..Default::default()
        };
        let mut client = VisitorServiceClient::new(self.nodes[0].channel.clone());
        client.start_chat(request).await.unwrap();
        self.smtp.next_email().await
    }

    /// Receives an email, and checks that no bot can answer it.
    async fn receive_silently(&self, raw: String) -> EmailResult {
        let node = &self.nodes[0];
        let request = ReceiveEmailRequest {
            message: raw.into(),
            truncated: false,
        };
        let mut client = EmailServiceClient::new(node.channel.clone());
        let response = client.receive_email(request).await.unwrap().into_inner();

        let result = response.result();
        if result == EmailResult::Stored {
            let id = response.chat_id;
            assert_eq!(TestChat { node, id }.read().await.agent_id, "");
        }
        result
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_responder_or_another_cluster_ends_a_loop_after_two_emails() {
    let (mut ours, theirs) = tokio::join!(Company::start("a.example"), Company::start("b.example"));

    for (name, header, result) in [
        (
            "standard",
            "Auto-Submitted: auto-replied",
            EmailResult::Automatic,
        ),
        (
            "exchange",
            "Auto-Submitted: auto-generated",
            EmailResult::Automatic,
        ),
        ("old", "Precedence: bulk", EmailResult::Automatic),
        ("unmarked", "Subject: opening hours", EmailResult::Stored),
    ] {
        // The next email is this one, so the previous response has caused none.
        let email = ours
            .answer_customer(name, &format!("{name}@example.com"))
            .await;
        assert_eq!(email["to"], format!("{name}@example.com"));
        let to = email["reply_to"].as_str().unwrap();
        let response = format!("From: {name}@example.com\nTo: {to}\n{header}\n\nopening hours");
        assert_eq!(ours.receive_silently(response).await, result, "{name}");
    }

    let email = ours.answer_customer("cluster", "bot@example.com").await;
    assert_eq!(email["to"], "bot@example.com");
    let raw = email["raw"].as_str().unwrap().to_owned();
    // A gateway may remove the headers that mark it.
    let unmarked = raw.replace("Auto-Submitted:", "X-Removed:");
    assert_eq!(theirs.receive_silently(raw).await, EmailResult::Automatic);
    assert_eq!(theirs.receive_silently(unmarked).await, EmailResult::Stored);
}
