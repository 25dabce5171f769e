//! `meridian try`: runs one node with an example team, and an example website with the widget.
//!
//! It uses plain HTTP on loopback, which browsers treat as secure without a certificate.

use std::time::Duration;

use axum::response::Html;
use axum::{Router, routing};
use clap::Args;
use meridian_local_cluster::{Distance, LocalCluster, NodePlacement};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use serde::Serialize;
use tokio::net::TcpListener;
use tonic::transport::Channel;

use crate::commands::security::keys::generate_secret;
use crate::commands::{new_request_id, stop_signal};
use crate::config_file::ConfigFile;
use crate::error::CliError;
use crate::node_binary::NodeBinary;
use crate::output::Output;

const TEAM: &str = include_str!("trial/team.yaml");
const WEBSITE: &str = include_str!("trial/website.html");
/// Interval between checks that the node still runs.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Arguments of `meridian try`.
#[derive(Debug, Args)]
pub struct TryCommand {
    #[command(flatten)]
    node: NodeBinary,
}

/// The addresses of the pages, and the credentials for the command line.
#[derive(Serialize)]
struct TrialAddresses {
    desk: String,
    website: String,
    supervisor: String,
    wallboard: String,
    endpoint: String,
    token: String,
}

impl TrialAddresses {
    fn render_text(&self) -> String {
        let Self {
            desk,
            website,
            supervisor,
            wallboard,
            endpoint,
            token,
        } = self;
        format!(
            "Open the desk and start work. Then write a message on the website.\n\n\
             desk        {desk}\n\
             website     {website}\n\
             supervisor  {supervisor}\n\
             wallboard   {wallboard}\n\n\
             For the command line:\n\
             export MERIDIAN_ENDPOINTS={endpoint} MERIDIAN_TOKEN={token}\n\n\
             Ctrl-C stops the node and deletes its data.\n"
        )
    }
}

fn node_failure(error: impl std::fmt::Display) -> CliError {
    CliError::Failed(format!("the example node failed: {error}"))
}

/// Runs the command until a signal arrives.
///
/// # Errors
/// Fails if the node does not start, or exits.
pub async fn run(output: &Output, command: &TryCommand) -> Result<(), CliError> {
    let binary = command.node.resolve_path();
    let binary = binary.map_err(|why| CliError::Usage(format!("{}: {why}", NodeBinary::FLAG)))?;
    let dir = tempfile::Builder::new().prefix("meridian-try-").tempdir()?;
    let placements = [NodePlacement::new("node", "dublin")];
    let files = format!("--attachments={}", dir.path().join("attachments").display());
    let arguments = ["--cluster", "try", "--round-trip-ms", "10", &files].map(str::to_owned);
    let cluster =
        LocalCluster::prepare(binary, dir.path(), &placements, Distance::None, &arguments);
    let mut cluster = cluster.await.map_err(node_failure)?;
    let result = tokio::select! {
        biased;
        stopped = stop_signal() => Err(stopped),
        result = serve_trial(output, &mut cluster) => result,
    };
    cluster.stop().await;
    result
}

async fn serve_trial(output: &Output, cluster: &mut LocalCluster) -> Result<(), CliError> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let website = format!("http://localhost:{}", listener.local_addr()?.port());
    cluster.start().await.map_err(node_failure)?;
    let (endpoint, channel) = (cluster.nodes[0].client.clone(), cluster.nodes[0].channel(0));
    let team = ConfigFile::parse("team.yaml", &TEAM.replace("{{website}}", &website))?;
    let request = api::ApplyRequest {
        request_id: new_request_id(),
        put: Some(team.configuration),
        ..Default::default()
    };
    AdminServiceClient::new(channel.clone())
        .apply(request)
        .await
        .map_err(node_failure)?;
    let node = endpoint.replace("127.0.0.1", "localhost");
    let key = |role, person| create_trial_key(channel.clone(), role, person);
    let addresses = TrialAddresses {
        desk: format!("{node}/desk#key={}", key("agent", "ana").await?),
        // Another host name has other cookies, so both desks work in one browser.
        supervisor: format!("{endpoint}/desk#key={}", key("supervisor", "mei").await?),
        wallboard: format!("{node}/wall#key={}", key("wallboard", "").await?),
        token: key("operator", "").await?,
        website,
        endpoint,
    };
    // Without certificates, the first key can only be created while authentication is off.
    cluster
        .restart_with_flag("--require-auth")
        .await
        .map_err(node_failure)?;
    let page = Html(WEBSITE.replace("{{node}}", &node));
    tokio::spawn(axum::serve(listener, Router::new().route("/", routing::get(page))).into_future());
    output.print_document(&addresses, || addresses.render_text())?;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        cluster.check_running().map_err(node_failure)?;
    }
}

async fn create_trial_key(channel: Channel, role: &str, person: &str) -> Result<String, CliError> {
    let (secret, secret_sha256) = generate_secret();
    let request = api::CreateApiKeyRequest {
        request_id: new_request_id(),
        api_key: Some(api::ApiKey {
            api_key_id: role.to_owned(),
            role: role.to_owned(),
            subject: person.to_owned(),
            ..Default::default()
        }),
        secret_sha256,
        actor: String::new(),
    };
    AccessServiceClient::new(channel)
        .create_api_key(request)
        .await
        .map_err(node_failure)?;
    Ok(format!("mkey.{role}.{secret}"))
}
