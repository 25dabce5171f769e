//! How a node comes into a cluster that is there.

use std::str::FromStr;

use clap::Args;
use meridian_tls::address::parse_address;
use tonic::metadata::{Ascii, MetadataValue};

use crate::access::tokens::INVITATION_PREFIX;

/// How this node comes into a cluster that is there.
#[derive(Clone, Debug, Default, Args)]
pub struct JoinSettings {
    /// Ask these nodes to take this one into their cluster, by where they listen for clients; once it is a member, nobody is asked.
    #[arg(
        long,
        env = "MERIDIAN_JOIN",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        value_parser = parse_address
    )]
    pub join: Vec<String>,
    /// The invitation to show them: what `meridian cluster invite` printed, or a file that holds it.
    #[arg(
        long,
        env = "MERIDIAN_JOIN_TOKEN",
        value_name = "TOKEN|FILE",
        hide_env_values = true
    )]
    pub join_token: Option<Invitation>,
    /// Where the other nodes reach this one when it joins; without it --peer-listen.
    #[arg(long, env = "MERIDIAN_PEER_ADDRESS", value_name = "HOST:PORT", value_parser = parse_address)]
    pub peer_address: Option<String>,
}

/// What is shown as `authorization: Bearer`; never printed.
#[derive(Clone)]
pub struct Invitation(pub(super) MetadataValue<Ascii>);

impl std::fmt::Debug for Invitation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Invitation(..)")
    }
}

impl FromStr for Invitation {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let token = match text.starts_with(INVITATION_PREFIX) {
            true => text.to_owned(),
            false => std::fs::read_to_string(text).map_err(|why| format!("{text}: {why}"))?,
        };
        let token = token.trim();
        let wrong = || {
            format!(
                "no invitation, which begins with `{INVITATION_PREFIX}`: make one by `meridian cluster invite`"
            )
        };
        if !token.starts_with(INVITATION_PREFIX) {
            return Err(wrong());
        }
        let shown = format!("Bearer {token}").parse();
        let mut shown: MetadataValue<Ascii> = shown.map_err(|_| wrong())?;
        shown.set_sensitive(true);
        Ok(Self(shown))
    }
}
