//! What the command line believes of nodes, and shows of itself.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use meridian_tls::config::{client, system_authorities};
use meridian_tls::dial::Dialler;
use meridian_tls::files::Pem;
use meridian_tls::{ServerName, TlsError};
use serde::{Deserialize, Serialize};
use tonic::Request;
use tonic::metadata::AsciiMetadataValue;

use crate::error::Failure;

/// How a token is shown.
const BEARER: &str = "Bearer ";

/// Certificates, for endpoints that begin with `https://`, and a token in place of one's own.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Global options")]
pub struct Trust {
    /// Authority that signed the nodes' certificates, PEM; without it those that this system trusts
    #[arg(long, value_name = "FILE", env = "MERIDIAN_CA", global = true)]
    pub ca: Option<PathBuf>,
    /// Certificate that tells the nodes who you are, PEM
    #[arg(long, value_name = "FILE", env = "MERIDIAN_CERT", global = true)]
    pub cert: Option<PathBuf>,
    /// Private key of that certificate
    #[arg(long, value_name = "FILE", env = "MERIDIAN_KEY", global = true)]
    pub key: Option<PathBuf>,
    /// Name the nodes' certificates must have, where it is not the host in the endpoint
    #[arg(long, value_name = "NAME", env = "MERIDIAN_SERVER_NAME", global = true)]
    pub server_name: Option<String>,
    /// API key or other token that tells the nodes who you are, in place of a certificate
    #[arg(
        long,
        value_name = "TOKEN",
        env = "MERIDIAN_TOKEN",
        hide_env_values = true,
        global = true
    )]
    pub token: Option<Token>,
    /// File with that key or token, so that it is in no list of processes
    #[arg(long, value_name = "FILE", env = "MERIDIAN_TOKEN_FILE", global = true)]
    pub token_file: Option<PathBuf>,
}

/// What is shown as `authorization: Bearer`; never printed, and written into the file of contexts alone.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Token(AsciiMetadataValue);

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Token(..)")
    }
}

impl std::str::FromStr for Token {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        if text.is_empty() {
            return Err("it holds no token");
        }
        let value = format!("{BEARER}{text}").parse();
        let mut value: AsciiMetadataValue =
            value.map_err(|_| "a token has letters, digits and punctuation alone")?;
        value.set_sensitive(true);
        Ok(Self(value))
    }
}

impl TryFrom<String> for Token {
    type Error = &'static str;
    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Token> for String {
    fn from(token: Token) -> Self {
        let text = token.0.to_str().unwrap_or_default();
        text.strip_prefix(BEARER).unwrap_or_default().to_owned()
    }
}

impl Token {
    /// Reads it from a file, in which it stands alone.
    ///
    /// # Errors
    /// [`Failure::Usage`] with the file and the cure.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let refuse =
            |why: &dyn Display| Failure::Usage(format!("--token-file: {}: {why}", path.display()));
        let text = std::fs::read_to_string(path).map_err(|error| refuse(&error))?;
        text.parse().map_err(|why| refuse(&why))
    }

    /// Has a call show it.
    pub fn show<T>(&self, request: &mut Request<T>) {
        request
            .metadata_mut()
            .insert("authorization", self.0.clone());
    }
}

impl Trust {
    /// Whether anything is asked for that only TLS can give.
    pub fn is_given(&self) -> bool {
        self.ca.is_some() || self.cert.is_some() || self.key.is_some() || self.server_name.is_some()
    }

    /// Reads the files, and makes of them what connects. `protocol` is spoken inside, by its ALPN name: `h2` for calls.
    ///
    /// # Errors
    /// [`Failure::Usage`] with the file and the cure.
    pub fn dialler(&self, protocol: &str) -> Result<Dialler, Failure> {
        let usage = |error: TlsError| Failure::Usage(error.to_string());
        let authorities = match &self.ca {
            Some(ca) => Pem::read(ca).and_then(|ca| ca.authorities()),
            None => system_authorities(),
        };
        let own = match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => {
                let read = Pem::read(cert).and_then(|cert| cert.with_key(&Pem::read(key)?));
                Some(read.map_err(usage)?)
            }
            (None, None) => None,
            _ => return Err(usage(TlsError::Incomplete("--cert and --key"))),
        };
        let name = self.server_name.clone().map(|name| {
            ServerName::try_from(name.clone()).map_err(|_| {
                Failure::Usage(format!("--server-name: '{name}' is no name of a host"))
            })
        });
        let mut config = client(own, authorities.map_err(usage)?).map_err(usage)?;
        Arc::make_mut(&mut config).alpn_protocols = vec![protocol.into()];
        Ok(Dialler::new(move || config.clone(), name.transpose()?))
    }
}
