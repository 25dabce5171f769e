//! Tests `chats transcript`, and attachments in an S3-compatible store, with a real node.

use std::process::Command;
use std::time::Duration;

use meridian_mock_node::store::{BUCKET, MockS3};
use serde_json::{Value, json};

use crate::support::real::{RealNode, node_binary};
use crate::support::{err, meridian, out, run, test_config_path};

#[tokio::test(flavor = "multi_thread")]
async fn a_file_in_s3_is_served_swept_and_named_in_the_transcript() {
    let (store, data) = (MockS3::start(), tempfile::tempdir().unwrap());
    let mut command = Command::new(node_binary());
    store.configure_command(&mut command);
    command.args([
        &format!("--attachments=s3://{BUCKET}/eu"),
        "--attachment-sweep-seconds=1",
    ]);
    let ports = meridian_local_cluster::free_ports(2).unwrap();
    let node = RealNode::start_command(command, 1, "eu-west", data.path(), (ports[0], ports[1]));
    let url = node.url();
    let cli = async |line: &str| {
        let line = format!("{line} --endpoint {url} --timeout 30s");
        meridian(&line.split(' ').collect::<Vec<_>>()).await
    };
    let curl = async |args: &[&str], path: &str| {
        let mut command = Command::new("curl");
        command
            .args(["-s", "--retry", "9"])
            .args(args)
            .arg(format!("{url}{}", path.trim()));
        out(&run(command).await)
    };
    let parse = |text: String| serde_json::from_str::<Value>(&text).expect(&text);
    cli(&format!("cluster init --member 1=eu-west@{}", node.peer)).await;
    meridian(&[
        "apply",
        "-f",
        &test_config_path(),
        "--endpoint",
        &url,
        "--timeout",
        "30s",
    ])
    .await;
    let started = parse(out(&cli(
        "chats start --queue support --language en -o json",
    )
    .await));
    let chat = started["chatId"].as_str().unwrap();

    let path = format!("/attachments?chat_id={chat}&name=a.txt");
    curl(&["-d", "unsent"], &path).await;
    let upload = parse(curl(&["-d", "sent"], &path).await);
    let messages = json!([{"text": "look", "attachmentReceipt": upload["receipt"]}]);
    let request =
        json!({"chatId": chat, "senderId": "s", "firstSequence": 1, "messages": messages});
    curl(
        &["--json", &request.to_string()],
        "/livechat.v1.ConversationService/SendMessages",
    )
    .await;
    let count_files = || {
        store
            .lock_state()
            .objects
            .keys()
            .filter(|key| key.starts_with("eu/chats/"))
            .count()
    };
    assert_eq!(count_files(), 2);
    let leave = json!({"chatId": chat, "requestId": "leave"}).to_string();
    curl(&["--json", &leave], "/livechat.v1.VisitorService/LeaveChat").await;
    let swept = tokio::time::timeout(Duration::from_secs(60), async {
        while count_files() == 2 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    swept.await.expect("the unsent file is deleted");
    assert_eq!(
        curl(&[], &format!("/attachments?chat_id={chat}&number=1")).await,
        "sent"
    );

    let (transcript, line) = (
        format!("chats transcript {chat}"),
        "Visitor: [file: a.txt, 4 bytes] look\n",
    );
    let text = out(&cli(&transcript).await);
    assert!(
        text.contains(line) && text.contains("First response: none"),
        "{text}"
    );
    let entries = parse(out(&cli(&format!("{transcript} -o json")).await));
    assert_eq!(entries[0]["entry"]["attachment"]["name"], "a.txt");
    let link = out(&cli(&format!("{transcript} --link")).await);
    assert!(curl(&[], &link).await.contains(line), "{link}");
    let refused = err(&cli(&format!("{transcript} --email a@example.com")).await);
    assert!(refused.contains("set --smtp"), "{refused}");
    let refused = err(&cli("email test a@example.com").await);
    assert!(refused.contains("set --smtp"), "{refused}");

    for (verb, paused) in [("pause", true), ("resume", false)] {
        let printed = out(&cli(&format!("deliveries {verb}")).await);
        assert_eq!(
            printed,
            format!("deliveries are {verb}d; 0 in the outbox\n")
        );
        let findings = out(&cli("doctor").await);
        assert_eq!(findings.contains("paused"), paused, "{findings}");
    }
}
