//! Tests that a backup opens nothing on the live cluster, and that visitors survive a restore.

use std::cell::RefCell;
use std::path::Path;

use meridian_core::state::Entity;
use meridian_engine::convert::entity;
use meridian_proto::livechat::v1::create_backup_request::AsOf;
use meridian_proto::log::v1::Family;
use meridian_storage::snapshot::SnapshotFile;
use serde_json::{Value, json};

use crate::backup::{download_backup, restore_and_start};
use crate::browser::Browser;
use crate::cluster::world::apply_anna_config;
use crate::cluster::{Process, start_cluster, wait_ready, wait_until};

/// The only proof that an anonymous visitor has for their chat.
const REQUEST_ID: &str = "9b2f6c1e-53a7-4d08-b6e4-1f7c20ad95e3";

/// Calls a node, and retries while it is unavailable.
async fn call(node: &Process, token: &Value, method: &str, request: &Value) -> Value {
    let bearer = token.as_str().map(|token| format!("Bearer {token}"));
    let browser =
        Browser::new(node.listen).with_header("authorization", &bearer.unwrap_or_default());

    let response = RefCell::new(Value::Null);
    wait_until("the node answers", async || {
        if tokio::net::TcpStream::connect(node.listen).await.is_err() {
            return false;
        }
        let answer = browser.clone().call("desk", method, request.clone()).await;
        let is_final = answer["code"] != "unavailable";
        response.replace(answer);
        is_final
    })
    .await;
    response.into_inner()
}

fn require_auth(node: &mut Process) {
    node.kill();
    node.arguments.push("--require-auth".to_owned());
    node.restart();
}

fn assert_holds_no_secret(backup: &Path) {
    let file = SnapshotFile::open(backup).unwrap();
    let read = file.read_records(|frame| {
        for record in &frame.records {
            assert!(!String::from_utf8_lossy(&record.value).contains(REQUEST_ID));
            if frame.family() == Family::State {
                let entity = entity::decode(&record.value).unwrap();
                assert!(!matches!(entity, Entity::TokenSecret(_)));
            }
        }
        Ok(())
    });
    read.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_backup_verifies_visitors_tokens_and_signs_none() {
    let dir = tempfile::tempdir().unwrap();
    let mut live = start_cluster(dir.path()).await;
    apply_anna_config(&live).await;
    let no_token = &Value::Null;
    let start = json!({"requestId": REQUEST_ID, "queueId": "support"});
    let started = call(&live[0], no_token, "VisitorService/StartChat", &start).await;
    let chat = &json!({"chatId": started["chat"]["chatId"]});
    let issued = call(&live[0], no_token, "VisitorService/IssueToken", chat).await;
    let link = call(&live[0], no_token, "FileService/CreateTranscriptLink", chat).await;

    let backup = dir.path().join("stolen.backup");
    let head = download_backup(&live[0], None, &backup).await;
    assert_holds_no_secret(&backup);
    let replayed = dir.path().join("replayed.backup");
    download_backup(&live[0], Some(AsOf::AtIndex(head.log_index)), &replayed).await;
    assert_holds_no_secret(&replayed);

    // A thief restores the backup, and lets that cluster sign.
    let from = backup.display().to_string();
    let (mut restored, _) = restore_and_start(dir.path(), 11, &["restore", "--from", &from]);
    let forged = call(&restored, no_token, "VisitorService/IssueToken", chat).await;
    require_auth(&mut restored);
    require_auth(&mut live[2]);

    let read = async |node: &Process, issued: &Value| {
        call(
            node,
            &issued["token"],
            "ConversationService/ListMessages",
            chat,
        )
        .await["code"]
            .take()
    };
    assert_eq!(read(&live[2], &issued).await, Value::Null);
    assert_eq!(read(&live[2], &forged).await, "unauthenticated");
    assert_eq!(read(&restored, &forged).await, Value::Null);
    assert_eq!(read(&restored, &issued).await, Value::Null);
    let transcript = Browser::new(restored.listen)
        .get(link["url"].as_str().unwrap())
        .await;
    assert_eq!(transcript.status(), 200);

    // Revoking all tokens includes those from before the restore.
    restored.kill();
    restored.arguments.pop();
    restored.restart();
    let revoke = json!({"requestId": "revoke"});
    call(&restored, no_token, "AccessService/RevokeTokens", &revoke).await;
    require_auth(&mut restored);
    // A killed node applies its last entry only after the next election.
    wait_ready(&restored).await;
    assert_eq!(read(&restored, &issued).await, "unauthenticated");
}
