//! Tests `meridian hooks` and the findings of `doctor`, with a real node.

use std::process::Command;

use crate::support::real::{RealNode, node_binary};
use crate::support::{err, meridian, out, test_config_path};

const HOOKS: &str = "workspace:
  hooks:
    - {id: team, url_secret: slack-url, format: slack, events: [EVENT]}
";

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_hook_is_explained_without_its_url() {
    let (data, secrets) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    std::fs::write(secrets.path().join("slack-url"), "http://localhost/T0KEN").unwrap();
    let mut command = Command::new(node_binary());
    command.arg("--secrets").arg(secrets.path());
    let ports = meridian_local_cluster::free_ports(2).unwrap();
    let node = RealNode::start_command(command, 1, "eu-west", data.path(), (ports[0], ports[1]));
    let cli = async |line: &str| {
        let line = format!("{line} --endpoint {} --timeout 30s", node.url());
        let output = meridian(&line.split(' ').collect::<Vec<_>>()).await;
        let text = out(&output) + &err(&output);
        assert!(!text.contains("T0KEN"), "{text}");
        text
    };
    let expect = async |line: &str, wanted: &str| {
        let text = cli(line).await;
        assert!(text.contains(wanted), "{line}: {text}");
    };
    cli(&format!("cluster init --member 1=eu-west@{}", node.peer)).await;
    cli(&format!("apply -f {}", test_config_path())).await;
    expect("hooks list", "add a hook under `workspace.hooks`").await;

    let file = secrets.path().join(".hooks.yaml");
    let apply = format!("apply -f {}", file.display());
    std::fs::write(&file, HOOKS.replace("EVENT", "chat.started")).unwrap();
    expect(&apply, "workspace.hooks[0].events[0]").await;
    std::fs::write(&file, HOOKS.replace("EVENT", "chat_started")).unwrap();
    cli(&apply).await;
    cli("chats start --queue support --language en").await;

    let private = "the address is private; allow it with --allow-private-destinations";
    expect("hooks list", "secret:slack-url").await;
    expect("hooks test team", private).await;
    expect("doctor", &format!("cannot call hook 'team': {private}")).await;
    expect("hooks deliveries team", "chat_started").await;
    expect("hooks deliveries other", "'other'").await;
    expect("hooks replay team --from 999", "out of bounds").await;
    expect(
        "hooks replay team --from 1",
        "gets the events from 1 on again",
    )
    .await;
    expect("audit list", "replayed hook team from event 1").await;
}
