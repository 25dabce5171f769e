//! Options that several commands share.

use clap::{Args, ValueEnum};

/// An access role for a certificate or an API key.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum RoleArg {
    /// Start and watch chats for visitors
    Visitor,
    /// Watch the wallboard
    Wallboard,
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
            Self::Wallboard => "wallboard",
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
