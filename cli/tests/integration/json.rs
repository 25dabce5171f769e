//! Compares `-o json` and `-o yaml` with the HTTP API of a real node.

use std::process::Command;

use serde_json::{Value, json};

use crate::restore::{parse_json, run_cli};
use crate::support::real::RealNode;
use crate::support::{out, run, test_config_path};

pub async fn run_line(node: &RealNode, line: &str) -> String {
    out(&run_cli(node, &line.split(' ').collect::<Vec<_>>()).await)
}

async fn run_json(node: &RealNode, line: &str) -> Value {
    parse_json(&run_line(node, &format!("{line} -o json")).await)
}

async fn call_supervisor_api(node: &RealNode, method: &str, request: &Value) -> Value {
    let url = format!("{}/livechat.v1.SupervisorService/{method}", node.url());
    let mut curl = Command::new("curl");
    curl.args(["-s", "--json", &request.to_string(), &url]);

    parse_json(&out(&run(curl).await))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chat_has_one_json_shape() {
    let node = RealNode::start();
    run_line(
        &node,
        &format!("cluster init --member 1=eu-west@{}", node.peer),
    )
    .await;
    run_cli(&node, &["apply", "-f", &test_config_path()]).await;
    let start = "chats start --queue support --language pt-BR --topic refund --vip -q";
    let id = run_line(&node, start).await.trim().to_owned();

    // A closed chat does not change between the calls.
    let closed = run_json(&node, &format!("chats close {id}")).await;
    let request = json!({ "chatId": id });
    let response = call_supervisor_api(&node, "GetChat", &request).await;
    let chat = &response["chat"];
    assert_eq!(chat["phase"], "CHAT_PHASE_CLOSED", "{response}");
    assert_eq!(chat["topic"], "refund", "{response}");

    assert_eq!(&closed, chat);
    assert_eq!(&run_json(&node, &format!("chats show {id}")).await, chat);
    assert_eq!(&run_json(&node, "chats list").await[0], chat);

    let export = run_json(&node, &format!("visitors export --chat {id}")).await;
    assert_eq!(&export[0]["chat"], chat);

    let watched = run_line(&node, &format!("chats watch {id} -o json")).await;
    assert_eq!(&parse_json(watched.lines().last().unwrap()), chat);

    let yaml = run_line(&node, &format!("chats show {id} -o yaml")).await;
    assert_eq!(&serde_saphyr::from_str::<Value>(&yaml).unwrap(), chat);

    let explained = run_json(&node, &format!("chats explain {id}")).await;
    let response = call_supervisor_api(&node, "ExplainChat", &request).await;
    assert_eq!(&explained["chat"], chat);
    assert_eq!(explained["events"], response["events"]);
}
