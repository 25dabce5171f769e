//! Opens each rich sample in tests/samples, and reads its content back through the API.
//!
//! tests/samples/write_rich.py plays the story that these tests expect. Most of its facts last,
//! but timers end others, such as a promise. Those are read at the time at which the story ends.

mod lasting;
mod open_work;

use jiff::Timestamp;
use meridian_local_cluster::write_clock_offset;
use reqwest::StatusCode;
use tempfile::TempDir;

use super::*;
use crate::cluster::wait_ready;

/// Five minutes after the server of the sample stopped.
const END_OF_STORY: &str = "2026-06-09T15:10:00Z";

/// A server on a copy of a rich sample.
struct RichServer {
    browser: Browser,
    /// The ids of the sample's chats, by their names in the story.
    chats: BTreeMap<String, String>,
    // The node ends before its directory is deleted.
    _node: Process,
    _dir: TempDir,
}

/// Checks the fields that `expected` names. Null stands for an absent field, a list must be
/// complete, and a time is written as `2026-06-09 15:00`, in UTC and without its seconds.
#[track_caller]
fn assert_has(actual: &Value, expected: Value) {
    assert_eq!(select_fields(actual, &expected), expected, "in {actual}");
}

fn select_fields(actual: &Value, shape: &Value) -> Value {
    match (actual, shape) {
        (Value::Object(_), Value::Object(fields)) => fields
            .iter()
            .map(|(name, shape)| (name.clone(), select_fields(&actual[name], shape)))
            .collect(),
        (Value::Array(items), Value::Array(_)) => items
            .iter()
            .enumerate()
            .map(|(at, item)| select_fields(item, &shape[at]))
            .collect(),
        (Value::String(text), _) => match text.parse::<Timestamp>() {
            Ok(time) => time.strftime("%F %R").to_string().into(),
            Err(_) => actual.clone(),
        },
        _ => actual.clone(),
    }
}

fn list_rich_samples() -> Vec<PathBuf> {
    let mut samples = list_samples();
    samples.retain(|sample| is_rich(sample));
    assert!(!samples.is_empty(), "no rich sample: run `make freeze`");
    samples
}

fn copy_sample(sample: &Path) -> TempDir {
    println!("checking {}", sample.display());
    let dir = tempfile::tempdir().unwrap();
    write_tree(dir.path(), read_tree(sample));
    dir
}

/// Returns a copy of a sample whose data directory is that of node 1.
fn copy_data_directory(sample: &Path) -> TempDir {
    let dir = copy_sample(sample);
    std::fs::rename(dir.path().join("data"), dir.path().join("1")).unwrap();

    let flag = format!("--data-dir={}/1", dir.path().display());
    let checked = run_offline(&["check-data", &flag]);
    assert_prints(&checked, true, "can use the data");
    dir
}

/// Returns a copy of a sample in which node 1 and the attachments come from the backup.
fn restore_backup(sample: &Path) -> TempDir {
    let dir = copy_sample(sample);
    std::fs::remove_dir_all(dir.path().join("attachments")).unwrap();

    let path = dir.path().display();
    let restored = run_offline(&[
        "restore",
        &format!("--from={path}/backups"),
        &format!("--identity={path}/backup.key"),
        &format!("--data-dir={path}/1"),
        &format!("--attachments={path}/attachments"),
        "--node-id=1",
        "--region=r1",
        "--peer-address=127.0.0.1:1",
    ]);
    assert_prints(&restored, true, "Attachments: 1 of 1");
    dir
}

impl RichServer {
    /// Starts a server at today's date.
    async fn start(dir: TempDir) -> Self {
        let store = format!("--attachments={}/attachments", dir.path().display());
        let node = spawn_server(dir.path(), &["--require-auth", &store]);
        wait_ready(&node).await;

        let chats = std::fs::read(dir.path().join("chats.json")).unwrap();
        let chats = serde_json::from_slice(&chats).unwrap();
        Self {
            browser: Browser::new(node.listen),
            chats,
            _node: node,
            _dir: dir,
        }
    }

    async fn start_at_end_of_story(dir: TempDir) -> Self {
        let end: Timestamp = END_OF_STORY.parse().unwrap();
        let offset_ms = end.as_millisecond() - Timestamp::now().as_millisecond();
        write_clock_offset(&dir.path().join("1.clock"), offset_ms).unwrap();
        Self::start(dir).await
    }

    fn with_key(&self, key: &str) -> Browser {
        let token = format!("Bearer mkey.{key}.the-public-secret-of-the-sample-key-{key}");
        self.browser.with_header("authorization", &token)
    }

    async fn call(&self, method: &str, request: Value) -> Value {
        call_api(&self.with_key("operator"), method, request).await
    }

    async fn read_status(&self, key: &str, method: &str, request: Value) -> StatusCode {
        let path = format!("/livechat.v1.{method}");
        self.with_key(key).post(&path, request).await.status()
    }

    /// Returns the export of a chat as one object, which is empty if the chat is unknown.
    /// The added field `texts` has the texts of its public messages.
    async fn export_chat(&self, name: &str) -> Value {
        let path = "/livechat.v1.PrivacyService/ExportVisitor";
        let request = json!({"chatId": self.chats[name]});
        let response = self.with_key("operator").post(path, request).await;
        assert_eq!(response.status(), StatusCode::OK);

        let mut export = serde_json::Map::new();
        for line in response.text().await.unwrap().lines() {
            if let Some(part) = line.strip_prefix("data:") {
                export.append(&mut serde_json::from_str(part).unwrap());
            }
        }

        if let Some(Value::Array(messages)) = export.get("messages") {
            let texts = messages.iter().filter_map(|entry| entry.get("text"));
            let texts = texts.cloned().collect();
            export.insert("texts".into(), texts);
        }
        export.into()
    }

    async fn read_ticket(&self, reference: &str) -> Value {
        let request = json!({"requestId": unique_id(), "reference": reference});
        let helpdesk = self.with_key("helpdesk");
        call_api(&helpdesk, "TicketService/PutTicket", request).await["ticket"].take()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime"]
async fn a_rich_data_directory_opens_whole() {
    for sample in list_rich_samples() {
        let server = RichServer::start_at_end_of_story(copy_data_directory(&sample)).await;
        open_work::check_all(&server).await;
        lasting::check_all(&server).await;

        // A restore ends all sessions, so only the data directory has this one.
        let request = json!({"everybody": true});
        let listed = server.call("AccountService/ListSessions", request).await;
        let session = json!({"name": "ines", "signedInAt": "2026-06-09 15:00"});
        assert_has(&listed, json!({"sessions": [session]}));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime"]
async fn a_rich_encrypted_backup_restores_whole() {
    for sample in list_rich_samples() {
        let server = RichServer::start_at_end_of_story(restore_backup(&sample)).await;
        open_work::check_all(&server).await;
        lasting::check_all(&server).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rich_data_directory_opens_after_its_timers_have_passed() {
    for sample in list_rich_samples() {
        let server = RichServer::start(copy_data_directory(&sample)).await;
        lasting::check_all(&server).await;
    }
}
