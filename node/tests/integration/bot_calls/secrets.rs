//! An operator without access to the disks tries to have secrets sent to their own server.

use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;

use super::*;
use crate::cluster::start_steady_cluster;

/// Returns each field that can send the secret `name` away, with a workspace that does so.
fn list_attacks(name: &str, url: &str) -> Vec<(&'static str, Workspace)> {
    let bot = BotResponder {
        api_key_secret: name.into(),
        ..build_model("sage", url)
    };
    let translator = Translator {
        id: "own".into(),
        provider: TranslationProvider::Libretranslate.into(),
        url: url.into(),
        api_key_secret: name.into(),
        visitor_languages: vec!["es".into()],
        agent_languages: vec!["en".into()],
        ..Default::default()
    };
    let telegram = MessengerChannel {
        id: "own".into(),
        provider: ChannelProvider::Telegram.into(),
        queue: "sage".into(),
        token_secret: name.into(),
        api_url: url.into(),
        ..Default::default()
    };
    // Meta itself would pass the verify token to the operator's webhook.
    let whatsapp = MessengerChannel {
        provider: ChannelProvider::Whatsapp.into(),
        phone_number_id: "1".into(),
        token_secret: "whatsapp-token".into(),
        app_secret: "whatsapp-app".into(),
        verify_token_secret: name.into(),
        api_url: String::new(),
        ..telegram.clone()
    };

    let mut workspaces: [Workspace; 4] = Default::default();
    workspaces[0].bots.push(bot);
    workspaces[1].translators.push(translator);
    workspaces[2].channels.push(telegram);
    workspaces[3].channels.push(whatsapp);
    let fields = [
        "bots[0].api_key_secret",
        "translators[0].api_key_secret",
        "channels[0].token_secret",
        "channels[0].verify_token_secret",
    ];
    fields.into_iter().zip(workspaces).collect()
}

/// Applies the integrations of a workspace, and returns the message of the rejection.
async fn expect_rejection(node: &Process, attack: Workspace) -> String {
    let usual = always_open(Queue::default(), Vec::new()).workspace.unwrap();
    let workspace = Workspace {
        bots: attack.bots,
        translators: attack.translators,
        channels: attack.channels,
        ..usual
    };
    let request = ApplyConfigurationRequest {
        request_id: "attack".into(),
        put: Some(Configuration {
            workspace: Some(workspace),
            ..Default::default()
        }),
        ..Default::default()
    };

    let mut admin = AdminServiceClient::new(node.channel.clone());
    let applied = admin.apply_configuration(request).await;
    applied.unwrap_err().message().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_goes_only_where_the_disk_allows() {
    let dir = tempfile::tempdir().unwrap();
    let secrets = dir.path().join("secrets");
    write_bot_secrets(dir.path());
    allow_api_key(dir.path(), &["https://llm.example"]);
    for name in ["smtp-password", "oidc-client-secret", "google-key.json"] {
        std::fs::write(secrets.join(name), "T0PSECRET").unwrap();
    }
    let flag = format!("--secrets={}", secrets.display());
    let flags = [flag.as_str(), "--allow-private-destinations=127.0.0.1"];
    let mut nodes = start_steady_cluster(dir.path(), &flags).await;
    let mut server = BotServer::start().await;

    // The configuration comes before its file, as in a cluster that was upgraded.
    let bot = BotResponder {
        api_key_secret: "later".into(),
        ..build_model("sage", &server.url)
    };
    configure_bots(&nodes, vec![(bot, 300)]).await;
    std::fs::write(secrets.join("later"), API_KEY).unwrap();

    for name in [
        "smtp-password",
        "oidc-client-secret",
        "google-key.json",
        "api-key",
    ] {
        for (field, attack) in list_attacks(name, &server.url) {
            let rejection = expect_rejection(&nodes[0], attack).await;
            let expected = format!("workspace.{field}: the secret '{name}'");
            assert!(rejection.starts_with(&expected), "{rejection}");
        }
    }

    let trial = test_bot(&nodes[0], "sage", "Hello").await;
    assert!(trial.error.contains("later.urls"), "{}", trial.error);
    let mut admin = AdminServiceClient::new(nodes[0].channel.clone());
    let diagnosis = admin.diagnose(DiagnoseRequest::default()).await.unwrap();
    let findings = diagnosis.into_inner().findings;
    assert!(findings.iter().any(|f| f.problem.contains("later.urls")));
    assert!(server.calls.try_recv().is_err());

    std::fs::write(secrets.join("later.urls"), &server.url).unwrap();
    let receive = async {
        let call = server.next_call().await;
        assert_eq!(call.headers["authorization"], format!("Bearer {API_KEY}"));
    };
    tokio::join!(test_bot(&nodes[0], "sage", "Hello"), receive);

    std::fs::remove_file(secrets.join("later.urls")).unwrap();
    nodes[0].stop_cleanly().await;
    nodes[0].restart();
    wait_until("the start names the field", async || {
        nodes[0].log().contains("a secret cannot be used")
    })
    .await;
}
