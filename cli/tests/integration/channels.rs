//! Tests `meridian channels` and the findings of `doctor`, with a real node.

use std::process::Command;

use crate::support::real::{RealNode, node_binary};
use crate::support::{err, meridian, out, test_config_path};

const CHANNELS: &str = "workspace:
  channels:
    - {id: tg, provider: PROVIDER, queue: support, token_secret: bot, api_url: 'http://localhost'}
";

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_channel_is_explained_without_its_token() {
    let data = tempfile::tempdir().unwrap();
    let secrets = tempfile::tempdir().unwrap();
    let mut command = Command::new(node_binary());
    command.arg("--secrets").arg(secrets.path());
    let ports = meridian_local_cluster::free_ports(2).unwrap();
    let node = RealNode::start_command(command, 1, "eu-west", data.path(), (ports[0], ports[1]));

    let expect = async |line: &str, wanted: &str| {
        let line = format!("{line} --endpoint {} --timeout 30s", node.url());
        let output = meridian(&line.split(' ').collect::<Vec<_>>()).await;
        let text = out(&output) + &err(&output);
        assert!(
            text.contains(wanted) && !text.contains("T0KEN"),
            "{line}: {text}"
        );
    };
    expect(
        &format!("cluster init --member 1=eu-west@{}", node.peer),
        "",
    )
    .await;
    expect(&format!("apply -f {}", test_config_path()), "").await;
    expect("channels list", "add a channel under `workspace.channels`").await;

    let file = secrets.path().join(".channels.yaml");
    let apply = format!("apply -f {}", file.display());
    std::fs::write(&file, CHANNELS.replace("PROVIDER", "whatsapp")).unwrap();
    expect(&apply, "workspace.channels[0].phone_number_id").await;
    std::fs::write(&file, CHANNELS.replace("PROVIDER", "telegram")).unwrap();
    expect(&apply, "").await;
    expect("channels list", "check --secrets").await;
    expect("doctor", "it cannot read a secret").await;

    std::fs::write(secrets.path().join("bot"), "7:T0KEN").unwrap();
    expect("doctor", "write the URL into the file bot.urls").await;
    std::fs::write(secrets.path().join("bot.urls"), "http://localhost").unwrap();
    let private = "the address is private; allow it with --allow-private-destinations";
    expect(
        "channels list",
        &format!("channel tg does not work: {private}"),
    )
    .await;
    expect("doctor", private).await;
    expect("channels connect other", "'other'").await;
    expect("channels connect tg", "public_url").await;
    let connect = "channels connect tg --public-url https://chat.example";
    expect(
        connect,
        "https://chat.example/channels/tg was not registered",
    )
    .await;
}
