//! Global options and top-level commands.

use std::time::Duration;

use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum};

use crate::client::ClusterClient;
use crate::commands::{
    agent_work, agents, apply, audit, backup, certs, chats, cluster, completion, config, context,
    doctor, drill, emergency_close, hours, keys, load, man, queues, sun, support, top, wait,
};
use crate::completers;
use crate::credentials::CredentialArgs;
use crate::error::{CliError, exit};
use crate::output::{ColorMode, OutputMode};
use crate::settings::SettingSources;
use crate::suggest::suggest;
use crate::time::parse_timeout;

const AFTER_HELP: &str = "\
Settings are resolved in this order: option, environment variable, context, default.
`meridian context show` prints each effective setting and its source.

Environment:
  MERIDIAN_ENDPOINTS  comma-separated endpoints
  MERIDIAN_CONFIG     contexts file (default: ~/.config/meridian/config.toml)
  NO_COLOR            disables colours, unless --color overrides it
  MERIDIAN_CA, MERIDIAN_CERT, MERIDIAN_KEY, MERIDIAN_SERVER_NAME, MERIDIAN_TOKEN,
  MERIDIAN_TOKEN_FILE, MERIDIAN_CONTEXT and MERIDIAN_OUTPUT set the option of that name.";

/// Manage a Meridian cluster: chats, agents, queues, configuration and members.
#[derive(Debug, Parser)]
#[command(name = "meridian", version, after_help = format!("{AFTER_HELP}\n\n{}", exit::HELP))]
#[command(propagate_version = false, arg_required_else_help = true)]
pub struct Cli {
    /// Options accepted by every command.
    #[command(flatten)]
    pub global: GlobalArgs,
    /// The command to run.
    #[command(subcommand)]
    pub command: CliCommand,
}

/// Options accepted by every command.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub struct GlobalArgs {
    /// Context to use instead of the current one; an empty name selects no context
    #[arg(long, value_name = "NAME", env = "MERIDIAN_CONTEXT", global = true, add = completers::context_names())]
    pub context: Option<String>,
    /// Nodes to try in order, as https://HOST:PORT (http:// without TLS)
    #[arg(
        long = "endpoint",
        value_name = "URL",
        env = "MERIDIAN_ENDPOINTS",
        global = true
    )]
    #[arg(value_delimiter = ',', default_value = "127.0.0.1:7001")]
    pub endpoints: Vec<String>,
    /// TLS and authentication options.
    #[command(flatten)]
    pub trust: CredentialArgs,
    /// Timeout for one request, including retries on all endpoints; 1ms to 1h
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_timeout)]
    #[arg(global = true)]
    pub timeout: Duration,
    /// Output format
    #[arg(short, long, value_enum, default_value = "table", global = true)]
    #[arg(env = "MERIDIAN_OUTPUT", value_name = "FORMAT")]
    pub output: OutputMode,
    /// Coloured output
    #[arg(
        long,
        value_enum,
        value_name = "WHEN",
        default_value = "auto",
        global = true
    )]
    pub color: ColorMode,
    /// Print only ids, and no notes
    #[arg(short, long, global = true)]
    pub quiet: bool,
    /// Report each endpoint that fails before trying the next
    #[arg(short, long, global = true, conflicts_with = "quiet")]
    pub verbose: bool,
    /// The source of each setting.
    #[arg(skip)]
    pub origins: SettingSources,
}

impl GlobalArgs {
    /// Builds a client for the configured endpoints.
    ///
    /// # Errors
    /// Returns [`CliError::Usage`] if an endpoint or a certificate is invalid.
    pub fn build_client(&self) -> Result<ClusterClient, CliError> {
        ClusterClient::new(&self.endpoints, &self.trust, self.timeout, self.verbose)
    }
}

impl Cli {
    /// Parses the process arguments. Prints the error and exits if they are invalid.
    pub fn parse_or_exit() -> Self {
        let matches = build_command().try_get_matches();
        let matches = matches.unwrap_or_else(|error| suggest(error, &Self::command()).exit());
        let mut cli = Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        cli.global.origins = SettingSources::new(&matches);
        cli
    }
}

/// Builds the clap command, with global options listed only in `meridian --help`.
fn build_command() -> clap::Command {
    let program = Cli::command();
    let global = program.get_arguments().filter(|arg| arg.is_global_set());
    let hidden: Vec<_> = global.map(|arg| arg.clone().hide(true)).collect();
    program.mut_subcommands(|command| hide_global(command, &hidden))
}

fn hide_global(command: clap::Command, hidden: &[clap::Arg]) -> clap::Command {
    let note = "Global options: meridian --help";
    let note = match command.get_after_help() {
        Some(help) => format!("{help}\n\n{note}"),
        None => note.to_owned(),
    };
    let command = command.args(hidden).after_help(note);
    command.mut_subcommands(|command| hide_global(command, hidden))
}

/// An access role for a certificate or an API key.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum RoleArg {
    /// Start and watch chats for visitors
    Visitor,
    /// Answer chats
    Agent,
    /// Read configuration, state and the audit log
    Auditor,
    /// Manage agents and queues
    Supervisor,
    /// Full access
    Operator,
}

impl RoleArg {
    /// Returns the role name used in certificates and API keys.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Visitor => "visitor",
            Self::Agent => "agent",
            Self::Auditor => "auditor",
            Self::Supervisor => "supervisor",
            Self::Operator => "operator",
        }
    }
}

/// The `--actor` option.
#[derive(Clone, Debug, Args)]
pub struct ActorArgs {
    /// Name for the audit log; ignored with a certificate or token
    #[arg(
        id = "actor",
        long,
        alias = "as",
        value_name = "NAME",
        env = "USER",
        default_value = "meridian-cli"
    )]
    pub name: String,
}

/// The read consistency option.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct ConsistencyArgs {
    /// Linearizable read. Without it the node answers from local state, which may be stale
    #[arg(long)]
    pub fresh: bool,
}

impl ConsistencyArgs {
    /// Returns the API's `Consistency` value.
    pub fn consistency(self) -> i32 {
        use meridian_proto::livechat::v1::Consistency;
        if self.fresh {
            Consistency::Linearizable as i32
        } else {
            Consistency::Local as i32
        }
    }
}

/// The `--watch` option.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct WatchArgs {
    /// Print changes until Ctrl-C
    #[arg(long)]
    pub watch: bool,
}

/// The top-level commands.
#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Show a live dashboard of regions, queues, chats, agents and nodes
    ///
    /// Needs a terminal of at least 80x24. During an outage it shows the last known data with its
    /// age, and keeps retrying. Press ? for help.
    Top(top::TopCommand),
    /// Check cluster health and manage members, leadership and recovery
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Create and list backups
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Check the cluster for problems and risks, and suggest fixes
    ///
    /// Pass every node with --endpoint. Exits with 1 if there is a warning or a critical finding.
    Doctor(doctor::DoctorCommand),
    /// Wait until the cluster, a chat, an agent or a queue reaches a state
    #[command(subcommand)]
    Wait(wait::WaitCommand),
    /// Collect diagnostics into one archive, without personal data
    SupportBundle(support::SupportCommand),
    /// Run a failover drill on the live cluster, measure its impact, and undo it
    #[command(subcommand)]
    Drill(drill::DrillCommand),
    /// List and inspect agents
    Agents(agents::AgentsCommand),
    /// Act as an agent, for manual testing
    #[command(subcommand)]
    Agent(agent_work::AgentCommand),
    /// List and inspect queues
    Queues(queues::QueuesCommand),
    /// Close a queue or a region in an emergency, or reopen it
    #[command(subcommand)]
    Closures(emergency_close::EmergencyCloseCommand),
    /// List, explain, watch and start chats
    #[command(subcommand)]
    Chats(chats::ChatsCommand),
    /// Apply a configuration file
    Apply(apply::ApplyCommand),
    /// Show the configuration and its history, or delete objects
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Check, preview and import working hours (offline)
    #[command(subcommand)]
    Hours(hours::HoursCommand),
    /// Show follow-the-sun language coverage and find gaps
    #[command(subcommand)]
    Sun(sun::SunCommand),
    /// Create a private CA and issue node and client certificates
    #[command(subcommand)]
    Certs(certs::CertsCommand),
    /// Manage API keys
    #[command(subcommand)]
    Keys(keys::KeysCommand),
    /// List and verify the audit log
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    /// Simulate a day of chats and a region outage on a local cluster
    Demo(crate::demo::DemoCommand),
    /// Run a load test against a test cluster and report latencies
    Load(load::LoadCommand),
    /// Manage contexts: saved endpoints and credentials
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Print a shell completion script
    Completion(completion::CompletionCommand),
    /// Generate manual pages
    Man(man::ManCommand),
}

impl CliCommand {
    /// True if the command needs a multi-threaded runtime.
    pub fn needs_multiple_threads(&self) -> bool {
        matches!(self, Self::Load(_))
    }

    /// True if the command uses no configured cluster. It must work even with an invalid contexts
    /// file.
    pub fn is_local(&self) -> bool {
        match self {
            Self::Completion(_) | Self::Man(_) | Self::Context(_) => true,
            Self::Demo(_) | Self::Hours(_) | Self::Certs(_) => true,
            // With `--file`, the configuration does not come from a cluster.
            Self::Sun(command) => command.config_path().is_some(),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clap_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn runbook_commands_parse() {
        let pages = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/runbooks");
        let mut typed = 0;
        for page in std::fs::read_dir(pages).unwrap() {
            let path = page.unwrap().path();
            let text = std::fs::read_to_string(&path).unwrap();
            for line in text.lines().filter(|line| line.starts_with("meridian ")) {
                // A shell operator ends the command.
                let words = shlex::split(line).unwrap().into_iter();
                let words =
                    words.take_while(|word| !["||", "&&", "|", "&"].contains(&word.as_str()));
                if let Err(wrong) = Cli::try_parse_from(words) {
                    panic!("{}: {line}: {wrong}", path.display());
                }
                typed += 1;
            }
        }
        assert!(typed > 40, "{typed} commands");
    }

    #[test]
    fn subcommands_accept_but_hide_global_options() {
        build_command().debug_assert();
        let apply = ["meridian", "apply", "--timeout", "3s", "-f", "a.yaml"];
        let matches = build_command().try_get_matches_from(apply).unwrap();
        let cli = Cli::from_arg_matches(&matches).unwrap();
        assert_eq!(cli.global.timeout, Duration::from_secs(3));

        let help = build_command().try_get_matches_from(["meridian", "apply", "--help"]);
        let help = help.unwrap_err().to_string();
        assert!(help.starts_with("Example:"), "{help}");
        assert!(help.lines().count() <= 24, "{help}");
        assert!(!help.contains("--endpoint"), "{help}");
    }

    #[test]
    fn help_names_every_exit_code() {
        let help = Cli::command().render_long_help().to_string();
        assert!(help.contains(exit::HELP), "{help}");
        assert!(help.contains("MERIDIAN_ENDPOINTS"));
    }

    #[test]
    fn every_setting_of_a_context_is_an_option() {
        let command = Cli::command();
        for id in crate::settings::SETTINGS {
            let arg = command.get_arguments().find(|arg| arg.get_id() == id);
            assert!(arg.is_some_and(|arg| arg.get_env().is_some()), "{id}");
        }
    }
}
