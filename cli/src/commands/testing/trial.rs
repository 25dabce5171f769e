//! `meridian try`: runs one node with a team, and an example website with the widget.
//!
//! It uses plain HTTP on loopback, which browsers treat as secure without a certificate.

mod directory;
mod keys;
mod mailbox;
mod team;

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use axum::response::Html;
use axum::routing;
use clap::Args;
use meridian_local_cluster::{Distance, LocalCluster, NodePlacement};
use meridian_proto::livechat::v1::Widget;
use serde::Serialize;
use tokio::net::TcpListener;

use self::directory::TrialDirectory;
use self::mailbox::{MAILBOX_PATH, TrialMailbox};
use self::team::{TeamFile, TrialTeam};
use crate::client::ClusterClient;
use crate::commands::cluster::deploy::team::{DeskAccess, replace_link};
use crate::commands::{Context, stop_signal};
use crate::credentials::CredentialArgs;
use crate::error::CliError;
use crate::node_binary::NodeBinary;
use crate::output::Output;

const BOT_PAGE: &str = include_str!("trial/bot.html");
const BOT_PATH: &str = "/bot";
const WEBSITE: &str = include_str!("trial/website.html");
const WEBSITE_WITHOUT_WIDGET: &str = include_str!("trial/blank.html");
/// The name under which the operator of an empty trial signs in.
const OWNER: &str = "owner";
/// Makes a new node generate the example week for its first configuration, and exit.
const EXAMPLE_FLAG: &str = "--example-week";
/// Interval between checks that the node still runs.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Longest time for one call to the node.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Arguments of `meridian try`.
#[derive(Debug, Args)]
pub struct TryCommand {
    /// Keep chats, keys and addresses in this directory, and continue from it
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Configuration file to apply instead of the example team; - reads standard input
    #[arg(short, long, value_name = "PATH")]
    file: Option<String>,
    /// Start without the example week of chats; implied by --file
    #[arg(long)]
    no_example: bool,
    /// Start without a team, and print a link that leads through its setup in the browser
    #[arg(long, conflicts_with = "file")]
    empty: bool,
    #[command(flatten)]
    node: NodeBinary,
}

impl TryCommand {
    /// Returns true if this start generates the example week.
    fn wants_example(&self, directory: &TrialDirectory) -> bool {
        directory.is_new() && self.file.is_none() && !self.no_example && !self.empty
    }
}

/// The addresses of the pages, and the credentials for the command line.
#[derive(Serialize)]
struct TrialAddresses {
    /// `None` if the configuration has no person to sign in.
    desk: Option<String>,
    /// The operator's one-time link, for an empty trial.
    link: Option<String>,
    website: String,
    /// `None` if no second widget has a bot.
    bot: Option<String>,
    mailbox: String,
    supervisor: String,
    operator: String,
    wallboard: String,
    endpoint: String,
    token: String,
}

impl TrialAddresses {
    fn render_text(&self, command: &TryCommand) -> String {
        let fate = match &command.data_dir {
            Some(path) => format!(". Its data stays in {}", path.display()),
            None => " and deletes its data".to_owned(),
        };
        let ending = format!(
            "For the command line:\n\
             export MERIDIAN_ENDPOINTS={} MERIDIAN_TOKEN={}\n\n\
             Ctrl-C stops the node{fate}.\n",
            self.endpoint, self.token
        );
        if let Some(link) = &self.link {
            return format!(
                "Open the link. The desk leads you to your first chat.\n\n\
                 link        {link}\n\
                 website     {}\n\
                 mailbox     {}\n\n\
                 {ending}",
                self.website, self.mailbox
            );
        }

        let mut text = String::new();
        if let Some(desk) = &self.desk {
            text += "Open the desk and start work. Then write a message on the website.\n\n";
            let _ = writeln!(text, "desk        {desk}");
        }

        let bot = self.bot.as_ref();
        let bot = bot.map_or(String::new(), |bot| format!("bot         {bot}\n"));
        let Self {
            website,
            mailbox,
            supervisor,
            operator,
            wallboard,
            ..
        } = self;
        format!(
            "{text}\
             website     {website}\n\
             {bot}\
             mailbox     {mailbox}\n\
             supervisor  {supervisor}\n\
             operator    {operator}\n\
             wallboard   {wallboard}\n\n\
             The operator can also give people access, under People.\n\
             {ending}"
        )
    }
}

fn node_failure(error: impl std::fmt::Display) -> CliError {
    CliError::Failed(format!("the example node failed: {error}"))
}

/// Runs the command until a signal arrives.
///
/// # Errors
/// Fails if the file or the directory is unusable, or if the node does not start or exits.
pub async fn run(output: &Output, command: &TryCommand) -> Result<(), CliError> {
    let binary = command.node.resolve_path()?;
    let file = command.file.as_deref().map(TeamFile::read).transpose()?;

    let mut directory = TrialDirectory::open(command.data_dir.as_deref())?;
    if directory.is_new() {
        directory.initialize(team::choose_region(file.as_ref(), command.empty)?)?;
    }
    directory.check_ports()?;

    let mailbox = TrialMailbox::start().await?;
    let has_example = command.wants_example(&directory);
    let mut cluster = prepare_node(binary, &directory, &mailbox, has_example).await?;
    let result = tokio::select! {
        biased;
        stopped = stop_signal() => Err(stopped),
        result = serve_trial(output, command, file, &mut directory, &mut cluster, &mailbox) => result,
    };
    if command.data_dir.is_some() {
        cluster.stop_cleanly().await;
    } else {
        cluster.stop().await;
    }
    result
}

async fn prepare_node(
    binary: PathBuf,
    directory: &TrialDirectory,
    mailbox: &TrialMailbox,
    has_example: bool,
) -> Result<LocalCluster, CliError> {
    let state = &directory.state;
    let placements = [NodePlacement::new("node", &state.region)];
    let ports = [state.client_port, state.peer_port].map(to_loopback);
    let files = format!(
        "--attachments={}",
        directory.path.join("attachments").display()
    );
    let arguments = ["--cluster", "try", "--round-trip-ms", "10", &files].map(str::to_owned);
    let mut arguments = [&arguments[..], &mailbox.node_flags(state.client_port)].concat();
    arguments.extend(has_example.then(|| EXAMPLE_FLAG.to_owned()));

    let path = &directory.path;
    LocalCluster::prepare_on_ports(
        binary,
        path,
        &placements,
        Distance::None,
        &arguments,
        &ports,
    )
    .await
    .map_err(node_failure)
}

fn to_loopback(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

async fn serve_trial(
    output: &Output,
    command: &TryCommand,
    file: Option<TeamFile>,
    directory: &mut TrialDirectory,
    cluster: &mut LocalCluster,
    mailbox: &TrialMailbox,
) -> Result<(), CliError> {
    let listener = TcpListener::bind(to_loopback(directory.state.website_port)).await?;
    let website = format!("http://localhost:{}", directory.state.website_port);
    let endpoint = cluster.nodes[0].client.clone();
    let node = endpoint.replace("127.0.0.1", "localhost");

    let example_website = command.wants_example(directory).then_some(website.as_str());
    let token = start_node(output, directory, cluster, example_website).await?;
    let context = connect(output, &endpoint, Some(&token))?;
    let known = keys::list_keys(&context, directory).await?;
    let mut link = None;
    let team = if command.empty {
        if let DeskAccess::Link(token) = replace_link(&context, OWNER).await? {
            link = Some(format!("{node}/desk#link={token}"));
        }
        TrialTeam::empty()
    } else {
        TrialTeam::set_up(&context, file, &website, keys::find_agent(&known)).await?
    };

    let mut desk = None;
    if let Some(agent) = &team.agent {
        let key = keys::ensure_key(&context, directory, &known, "agent", agent).await?;
        desk = Some(format!("{node}/desk#key={key}"));
    }
    let supervisor =
        keys::ensure_key(&context, directory, &known, "supervisor", &team.supervisor).await?;
    let wallboard = keys::ensure_key(&context, directory, &known, "wallboard", "").await?;
    let channel = context.cluster.channels().remove(0);
    let mut routes = mailbox.build_routes(&website, channel, token.parse().map_err(node_failure)?);
    let addresses = TrialAddresses {
        desk,
        link,
        bot: team
            .bot_widget
            .is_some()
            .then(|| format!("{website}{BOT_PATH}")),
        mailbox: format!("{website}{MAILBOX_PATH}"),
        website,
        // Another host name has other cookies, so both desks work in one browser.
        supervisor: format!("{endpoint}/desk#key={supervisor}"),
        operator: format!("{endpoint}/desk#key={token}"),
        wallboard: format!("{node}/wall#key={wallboard}"),
        endpoint,
        token,
    };
    if command.data_dir.is_some() {
        directory.keep();
    }

    if let Some(widget) = &team.bot_widget {
        let page = Html(fill_page(BOT_PAGE, &node, widget));
        routes = routes.route(BOT_PATH, routing::get(page));
    }
    let page = Html(match &team.widget {
        Some(widget) => fill_page(WEBSITE, &node, widget),
        None => WEBSITE_WITHOUT_WIDGET.to_owned(),
    });
    tokio::spawn(axum::serve(listener, routes.route("/", routing::get(page))).into_future());
    output.print_document(&addresses, || addresses.render_text(command))?;

    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        cluster.check_running().map_err(node_failure)?;
    }
}

fn fill_page(page: &str, node: &str, widget: &Widget) -> String {
    let has_cart_rule = widget.invitations.iter().any(|r| r.min_cart_value > 0);
    page.replace("{{node}}", node)
        .replace("{{widget}}", &widget.id)
        .replace("{{hidden}}", if has_cart_rule { "" } else { "hidden" })
}

/// Starts the node with authentication, and returns the operator's key.
///
/// With `example_website`, the node first generates the example week.
async fn start_node(
    output: &Output,
    directory: &mut TrialDirectory,
    cluster: &mut LocalCluster,
    example_website: Option<&str>,
) -> Result<String, CliError> {
    let token = match directory.state.keys.get("operator") {
        Some(token) => token.clone(),
        // Without certificates, the first key can only be created while authentication is off.
        None => {
            cluster.start().await.map_err(node_failure)?;
            let context = connect(output, &cluster.nodes[0].client, None)?;
            let known = keys::list_keys(&context, directory).await?;
            let token = keys::ensure_key(&context, directory, &known, "operator", "").await?;

            if let Some(website) = example_website {
                output.print_note("Generating an example week for the inbox and the reports.");
                team::apply_example_with_colleagues(&context, website).await?;
                let finished = cluster.wait_finished(0, EXAMPLE_FLAG).await;
                finished.map_err(node_failure)?;
            }
            token
        }
    };

    let started = cluster.restart_with_flag("--require-auth").await;
    started.map_err(node_failure)?;
    Ok(token)
}

fn connect(output: &Output, endpoint: &str, token: Option<&str>) -> Result<Context, CliError> {
    let credentials = CredentialArgs {
        token: token.map(str::parse).transpose().map_err(node_failure)?,
        ..Default::default()
    };
    Ok(Context {
        cluster: ClusterClient::new(&[endpoint.to_owned()], &credentials, CALL_TIMEOUT, false)?,
        output: output.clone(),
    })
}
