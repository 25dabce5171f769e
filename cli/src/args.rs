//! The command line's grammar: what holds for every command, and the commands.

use std::time::Duration;

use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum};

use crate::client::Cluster;
use crate::commands::{
    agent_work, agents, apply, audit, backup, certs, chats, closures, cluster, completion, config,
    context, doctor, drill, hours, keys, load, man, queues, sun, support, top, wait,
};
use crate::failure::{Failure, exit};
use crate::names;
use crate::output::{Shape, When};
use crate::settings::Origins;
use crate::suggest::suggest;
use crate::time::parse_timeout;
use crate::trust::Trust;

const AFTER_HELP: &str = "\
Where settings come from, the first that says anything: option, environment variable, context, default. `meridian context
show` tells what holds, and why.
  MERIDIAN_ENDPOINTS  endpoints, comma separated
  MERIDIAN_CA, MERIDIAN_CERT, MERIDIAN_KEY, MERIDIAN_SERVER_NAME, MERIDIAN_TOKEN, MERIDIAN_TOKEN_FILE, MERIDIAN_CONTEXT,
  MERIDIAN_OUTPUT     the options of that name
  MERIDIAN_CONFIG     the file of contexts; without it ~/.config/meridian/config.toml
  NO_COLOR            no colours unless --color says otherwise";

/// Looks after a Meridian cluster: chats, agents, queues, configuration and members.
#[derive(Debug, Parser)]
#[command(name = "meridian", version, after_help = format!("{AFTER_HELP}\n\n{}", exit::HELP))]
#[command(propagate_version = false, arg_required_else_help = true)]
pub struct Cli {
    /// What holds for every command.
    #[command(flatten)]
    pub global: Global,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// What holds for every command.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// Context to take settings from in place of the one in use; an empty name is none
    #[arg(long, value_name = "NAME", env = "MERIDIAN_CONTEXT", global = true, add = names::contexts())]
    pub context: Option<String>,
    /// Nodes to ask, as https://HOST:PORT, or http:// without TLS; the next is tried when one cannot answer
    #[arg(
        long = "endpoint",
        value_name = "URL",
        env = "MERIDIAN_ENDPOINTS",
        global = true
    )]
    #[arg(value_delimiter = ',', default_value = "127.0.0.1:7001")]
    pub endpoints: Vec<String>,
    /// Certificates.
    #[command(flatten)]
    pub trust: Trust,
    /// Longest time for one question, over all endpoints; 1ms to 1h
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_timeout)]
    #[arg(global = true)]
    pub timeout: Duration,
    /// How results are written
    #[arg(short, long, value_enum, default_value = "table", global = true)]
    #[arg(env = "MERIDIAN_OUTPUT", value_name = "FORMAT")]
    pub output: Shape,
    /// Whether to colour
    #[arg(
        long,
        value_enum,
        value_name = "WHEN",
        default_value = "auto",
        global = true
    )]
    pub color: When,
    /// Only ids, and no notes
    #[arg(short, long, global = true)]
    pub quiet: bool,
    /// Tell which endpoints are tried
    #[arg(short, long, global = true, conflicts_with = "quiet")]
    pub verbose: bool,
    /// Where these come from.
    #[arg(skip)]
    pub origins: Origins,
}

impl Global {
    /// The cluster they lead to.
    ///
    /// # Errors
    /// [`Failure::Usage`] for an endpoint or a certificate that cannot be used.
    pub fn cluster(&self) -> Result<Cluster, Failure> {
        Cluster::new(&self.endpoints, &self.trust, self.timeout, self.verbose)
    }
}

impl Cli {
    /// Reads the command line; what is wrong with it is told, and ends the program.
    pub fn read() -> Self {
        let matches = program().try_get_matches();
        let matches = matches.unwrap_or_else(|wrong| suggest(wrong, &Self::command()).exit());
        let mut cli = Self::from_arg_matches(&matches).unwrap_or_else(|wrong| wrong.exit());
        cli.global.origins = Origins::new(&matches);
        cli
    }
}

/// The grammar, with the options of every command explained only in `meridian --help`.
fn program() -> clap::Command {
    let program = Cli::command();
    let global = program.get_arguments().filter(|arg| arg.is_global_set());
    let hidden: Vec<_> = global.map(|arg| arg.clone().hide(true)).collect();
    program.mut_subcommands(|command| hide_global(command, &hidden))
}

fn hide_global(command: clap::Command, hidden: &[clap::Arg]) -> clap::Command {
    let note = "Options of every command: meridian --help";
    let note = match command.get_after_help() {
        Some(help) => format!("{help}\n\n{note}"),
        None => note.to_owned(),
    };
    let command = command.args(hidden).after_help(note);
    command.mut_subcommands(|command| hide_global(command, hidden))
}

/// What somebody may do.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Role {
    /// Start chats for visitors, and follow them
    Visitor,
    /// Answer chats
    Agent,
    /// Read what is configured and done
    Auditor,
    /// Look after agents and queues
    Supervisor,
    /// Everything
    Operator,
}

impl Role {
    /// As certificates and keys name it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Visitor => "visitor",
            Self::Agent => "agent",
            Self::Auditor => "auditor",
            Self::Supervisor => "supervisor",
            Self::Operator => "operator",
        }
    }
}

/// Who asks.
#[derive(Clone, Debug, Args)]
pub struct Actor {
    /// Who asks, for the audit; whoever the nodes know by a certificate or token goes by that name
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

/// How fresh an answer must be.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Read {
    /// At least as new as every write answered before; without it the node asked answers as it stands
    #[arg(long)]
    pub fresh: bool,
}

impl Read {
    /// As the API says it.
    pub fn consistency(self) -> i32 {
        use meridian_proto::livechat::v1::Consistency;
        if self.fresh {
            Consistency::Linearizable as i32
        } else {
            Consistency::Local as i32
        }
    }
}

/// Whether to go on showing.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Watch {
    /// Keep showing changes until Ctrl-C
    #[arg(long)]
    pub watch: bool,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Watch the whole cluster on one screen: regions, queues, waits, agents and nodes
    Top(top::TopCommand),
    /// The cluster: its health, members, leader and snapshots
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Backups of the cluster while it runs
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Look the cluster over: what is wrong, what it would not survive, and the cure
    Doctor(doctor::DoctorCommand),
    /// Wait until the cluster, a chat, an agent or a queue is as you say
    #[command(subcommand)]
    Wait(wait::WaitCommand),
    /// Gather what helps others to help into one file, without personal data
    SupportBundle(support::SupportCommand),
    /// Practise a failover on the live cluster: measures what users feel, and undoes itself
    #[command(subcommand)]
    Drill(drill::DrillCommand),
    /// Agents and whether they can take chats
    Agents(agents::AgentsCommand),
    /// Be one agent, to try things by hand
    #[command(subcommand)]
    Agent(agent_work::AgentCommand),
    /// Queues and what waits in them
    Queues(queues::QueuesCommand),
    /// Close a queue or a region at once, whatever its hours say, or open it again
    #[command(subcommand)]
    Closures(closures::EmergencyCloseCommand),
    /// Chats: find, explain, watch, and try them by hand
    #[command(subcommand)]
    Chats(chats::ChatsCommand),
    /// Change the configuration to what a file says
    Apply(apply::ApplyCommand),
    /// The configuration, in force and in former versions
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Working hours: check, preview and import them, without a cluster
    #[command(subcommand)]
    Hours(hours::HoursCommand),
    /// Follow the sun: who covers which language when, and where nobody does
    #[command(subcommand)]
    Sun(sun::SunCommand),
    /// Certificates for nodes and clients, by an authority of your own
    #[command(subcommand)]
    Certs(certs::CertsCommand),
    /// Keys by which programs call, such as the server of a website
    #[command(subcommand)]
    Keys(keys::KeysCommand),
    /// What operators and supervisors did, and whether anybody changed what is told of it
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    /// Play a day of chats round the world on a cluster on this machine, and lose a region
    Demo(crate::demo::DemoCommand),
    /// Play simulated regional traffic on a cluster for tests, and tell what people felt
    Load(load::LoadCommand),
    /// Clusters you work with: where each is, and as whom you ask
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Print what makes a shell complete commands, options and names that are there now
    Completion(completion::CompletionCommand),
    /// Write manual pages, one a command
    Man(man::ManCommand),
}

impl Command {
    /// Whether it plays so many people that one thread is too few.
    pub fn is_crowded(&self) -> bool {
        matches!(self, Self::Load(_))
    }

    /// Whether it asks no cluster, and must work whatever the contexts say.
    pub fn is_local(&self) -> bool {
        match self {
            Self::Completion(_) | Self::Man(_) | Self::Context(_) => true,
            Self::Demo(_) | Self::Hours(_) | Self::Certs(_) => true,
            // A plan in a file needs none either.
            Self::Sun(command) => command.file().is_some(),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_grammar_is_sound() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_commands_of_the_runbooks_can_be_typed() {
        let pages = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/runbooks");
        let mut typed = 0;
        for page in std::fs::read_dir(pages).unwrap() {
            let path = page.unwrap().path();
            let text = std::fs::read_to_string(&path).unwrap();
            for line in text.lines().filter(|line| line.starts_with("meridian ")) {
                // The shell's own words end a command.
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
    fn options_of_every_command_are_taken_but_explained_once() {
        program().debug_assert();
        let apply = ["meridian", "apply", "--timeout", "3s", "-f", "a.yaml"];
        let matches = program().try_get_matches_from(apply).unwrap();
        let cli = Cli::from_arg_matches(&matches).unwrap();
        assert_eq!(cli.global.timeout, Duration::from_secs(3));

        let help = program().try_get_matches_from(["meridian", "apply", "--help"]);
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
