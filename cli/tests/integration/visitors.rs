//! Tests `meridian visitors`, the list of erased chats and the expiry of backups on a real node.

use std::fs::File;

use jiff::Timestamp;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use serde_json::{Value, json};

use crate::restore::{parse_json, run_cli};
use crate::support::real::RealNode;
use crate::support::{err, meridian, out, test_config_path};

async fn run_line(node: &RealNode, line: &str) -> String {
    out(&run_cli(node, &line.split(' ').collect::<Vec<_>>()).await)
        .trim()
        .to_owned()
}

async fn run_json(node: &RealNode, line: &str) -> Value {
    parse_json(&run_line(node, &format!("{line} -o json")).await)
}

#[tokio::test(flavor = "multi_thread")]
async fn erased_chats_stay_erased_after_a_restore_and_backups_expire() {
    let dir = tempfile::tempdir().unwrap();
    let backups = dir.path().display();
    let node = RealNode::start();
    run_line(
        &node,
        &format!("cluster init --member 1=eu-west@{}", node.peer),
    )
    .await;
    run_cli(&node, &["apply", "-f", &test_config_path()]).await;
    let start = "chats start --queue support --language en --topic hello -q --visitor";
    let mut chats = Vec::new();
    for visitor in ["ada", "bob", "bob"] {
        chats.push(run_line(&node, &format!("{start} {visitor}")).await);
    }
    let details = api::SetContactDetailsRequest {
        request_id: "address".into(),
        chat_id: chats[0].clone(),
        email: Some("ada@example.com".into()),
        ..Default::default()
    };
    let mut visitor = VisitorServiceClient::connect(node.url()).await.unwrap();
    visitor.set_contact_details(details).await.unwrap();
    let export = parse_json(&run_line(&node, "visitors export ada").await);
    assert_eq!(export[0]["chat"]["chatId"], chats[0]);
    assert_eq!(export[0]["messages"][0]["text"], "hello");
    assert_eq!(export[0]["contact"]["details"]["email"], "ada@example.com");
    let by_address = run_line(&node, "visitors export --email ada@example.com").await;
    assert_eq!(parse_json(&by_address)[0]["chat"]["chatId"], chats[0]);

    let old = [("meridian", 1, 31), ("meridian", 2, 29), ("other", 1, 31)].map(
        |(cluster, index, days)| {
            let id = meridian_blob_store::BackupId {
                cluster: cluster.into(),
                at_ms: Timestamp::now().as_millisecond() - days * 86_400_000,
                log_index: index,
                lineage: "old".into(),
                nonce: "n".into(),
            };
            let kind = meridian_blob_store::BackupKind::Manual;
            let path = dir.path().join(id.file_name(kind));
            File::create(&path).unwrap();
            File::create(dir.path().join(format!("{id}.parts"))).unwrap();
            path
        },
    );
    let backup = run_json(&node, &format!("backup create {backups} --keep-expired")).await;
    assert!(old[0].exists());
    let unconfirmed = meridian(&["visitors", "erase", "ada", "--endpoint", &node.url()]).await;
    assert!(err(&unconfirmed).contains("--yes"), "{}", err(&unconfirmed));
    let erased = run_json(&node, "visitors erase --email ada@example.com --yes").await;
    assert_eq!(erased["chatIds"], json!([chats[0]]));
    let promised: Timestamp = erased["backupsCleanAt"].as_str().unwrap().parse().unwrap();
    assert_eq!(
        (promised.as_second() - Timestamp::now().as_second() + 3_600) / 86_400,
        37
    );
    run_line(&node, &format!("backup create {backups}")).await;
    assert_eq!(old.map(|path| path.exists()), [false, true, true]);
    let store = meridian_blob_store::BackupStore::new(dir.path()).unwrap();
    assert_eq!(
        store.read_erased_chats().await.unwrap(),
        [chats[0].clone()].into()
    );
    let erase_one = format!(
        "visitors erase --chat {} --yes --backups {backups}",
        chats[1]
    );
    assert!(
        run_line(&node, &erase_one)
            .await
            .starts_with("Erased 1 chat.")
    );
    let again = format!("{erase_one} --endpoint {}", node.url());
    let again = meridian(&again.split(' ').collect::<Vec<_>>()).await;
    assert!(out(&again).starts_with("No chat"));
    assert!(err(&again).contains("is up to date"), "{}", err(&again));

    let (from, data) = (backup["file"].as_str().unwrap(), dir.path().join("new"));
    let seed = "--node-id 2 --region eu-west --peer-address 127.0.0.1:7101";
    run_line(
        &node,
        &format!(
            "backup restore --from {from} --data-dir {} {seed}",
            data.display()
        ),
    )
    .await;
    let node = RealNode::start_on(2, "eu-west", &data);
    run_line(&node, "cluster init --member 2=eu-west@127.0.0.1:7101").await;
    assert_eq!(run_json(&node, "visitors export ada").await, json!([]));
    let by_address = run_json(&node, "visitors export --email ada@example.com").await;
    assert_eq!(by_address, json!([]));
    assert_eq!(
        run_json(&node, "visitors export bob").await[0]["chat"]["chatId"],
        chats[2]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn blocks_a_visitor_until_the_block_is_ended() {
    let node = RealNode::start();
    let init = format!("cluster init --member 1=eu-west@{}", node.peer);
    run_line(&node, &init).await;
    run_cli(&node, &["apply", "-f", &test_config_path()]).await;
    let start = "chats start --queue support --language en -q --visitor eve";
    let chat = run_line(&node, start).await;

    let block = format!("visitors block --chat {chat} --for 7d --reason threats");
    assert!(run_line(&node, &block).await.contains("threats"));

    let again = format!("{start} --endpoint {}", node.url());
    let refused = meridian(&again.split(' ').collect::<Vec<_>>()).await;
    assert!(err(&refused).contains("blocked"), "{}", err(&refused));
    assert_eq!(run_line(&node, "visitors blocks -q").await, chat);

    run_line(&node, &format!("visitors unblock --chat {chat}")).await;
    assert_eq!(run_line(&node, "visitors blocks -q").await, "");
    assert_ne!(run_line(&node, start).await, chat);
}
