//! Starts chats on real nodes while the embeddings service holds every question.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use serde_json::json;
use tokio::time::Instant;

use super::*;

/// It is no example itself, but has the words of one.
const QUESTION: &str = "I was charged twice!";

/// Embeds all texts but the question, whose calls get no response.
async fn hold_questions(mut server: BotServer, is_asked: Arc<AtomicBool>) {
    let mut held = Vec::new();
    while let Some(call) = server.calls.recv().await {
        let texts = call.body["input"].as_array().cloned().unwrap_or_default();
        if texts.contains(&json!(QUESTION)) {
            is_asked.store(true, Ordering::Relaxed);
            held.push(call);
            continue;
        }

        let mut data = Vec::new();
        for (index, text) in texts.iter().enumerate() {
            let mut vector = vec![0; 64];
            vector[text.to_string().bytes().map(usize::from).sum::<usize>() % 64] = 1;
            data.push(json!({"index": index, "embedding": vector}));
        }
        // A change of the configuration may have ended the call.
        let _ = call
            .response
            .send((StatusCode::OK, json!({"data": data}).to_string()));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_words_decide_while_the_embeddings_service_is_silent() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = start_bot_cluster(dir.path()).await;
    let server = BotServer::start().await;

    let mut config = always_open(Queue::default(), vec![support_agent("anna", "r1", "en", 1)]);
    let workspace = config.workspace.as_mut().unwrap();
    workspace.embeddings_url.clone_from(&server.url);
    workspace.embeddings_model = "small".into();
    workspace.topics = vec![Topic {
        id: "billing".into(),
        examples: vec!["I was charged twice".into()],
        ..Default::default()
    }];
    let is_asked = Arc::new(AtomicBool::new(false));
    tokio::spawn(hold_questions(server, is_asked.clone()));
    apply_config(&nodes, config).await;

    // A node asks only once it has embedded the examples.
    let starts = AtomicU32::new(0);
    wait_until("a start waits for the service", async || {
        let name = format!("start-{}", starts.fetch_add(1, Ordering::Relaxed));
        let request = StartChatRequest {
            request_id: name.clone(),
            visitor_id: name,
            queue_id: "support".into(),
            topic: QUESTION.into(),
            ..Default::default()
        };
        let mut client = VisitorServiceClient::new(nodes[0].channel.clone());
        let began = Instant::now();
        let started = client.start_chat(request).await;
        let took = began.elapsed();

        let Some(started) = started.ok().filter(|_| is_asked.load(Ordering::Relaxed)) else {
            return false;
        };
        let chat = TestChat {
            node: &nodes[0],
            id: started.into_inner().chat.unwrap().chat_id,
        };
        assert_eq!(chat.read().await.guessed_topic.unwrap().topic_id, "billing");
        println!("a chat started in {took:?} with a silent embeddings service");
        true
    })
    .await;
}
