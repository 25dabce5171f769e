//! TLS trust settings and client credentials.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use meridian_tls::config::{client_config, system_roots};
use meridian_tls::dial::Dialler;
use meridian_tls::files::Pem;
use meridian_tls::{ServerName, TlsError};
use serde::{Deserialize, Serialize};
use tonic::Request;
use tonic::metadata::AsciiMetadataValue;

use crate::error::CliError;

/// Prefix of the `authorization` header's value.
const BEARER: &str = "Bearer ";

/// TLS options for `https://` endpoints, and the client's certificate or token.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Global options")]
pub struct CredentialArgs {
    /// CA certificate for verifying nodes (PEM); defaults to the system's trusted CAs
    #[arg(long, value_name = "FILE", env = "MERIDIAN_CA", global = true)]
    pub ca: Option<PathBuf>,
    /// Client certificate (PEM)
    #[arg(long, value_name = "FILE", env = "MERIDIAN_CERT", global = true)]
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate (PEM)
    #[arg(long, value_name = "FILE", env = "MERIDIAN_KEY", global = true)]
    pub key: Option<PathBuf>,
    /// Name to expect in node certificates; defaults to the endpoint's host
    #[arg(long, value_name = "NAME", env = "MERIDIAN_SERVER_NAME", global = true)]
    pub server_name: Option<String>,
    /// API key or token to authenticate with, instead of a certificate
    #[arg(
        long,
        value_name = "TOKEN",
        env = "MERIDIAN_TOKEN",
        hide_env_values = true,
        global = true
    )]
    pub token: Option<Token>,
    /// File containing the API key or token; keeps it out of the process list
    #[arg(long, value_name = "FILE", env = "MERIDIAN_TOKEN_FILE", global = true)]
    pub token_file: Option<PathBuf>,
}

/// A bearer token. It is never printed, and is stored only in the contexts file.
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
            return Err("the token is empty");
        }
        let value = format!("{BEARER}{text}").parse();
        let mut value: AsciiMetadataValue =
            value.map_err(|_| "a token may contain only letters, digits and punctuation")?;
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
    /// Reads a file that contains only a token.
    ///
    /// # Errors
    /// Returns [`CliError::Usage`] if the file is unreadable or the token is invalid.
    pub fn from_file(path: &Path) -> Result<Self, CliError> {
        let invalid =
            |why: &dyn Display| CliError::Usage(format!("--token-file: {}: {why}", path.display()));
        let text = std::fs::read_to_string(path).map_err(|error| invalid(&error))?;
        text.parse().map_err(|why| invalid(&why))
    }

    /// Returns the value of the `authorization` header.
    pub fn header_value(&self) -> AsciiMetadataValue {
        self.0.clone()
    }

    /// Sets the request's `authorization` header.
    pub fn attach_to<T>(&self, request: &mut Request<T>) {
        request
            .metadata_mut()
            .insert("authorization", self.0.clone());
    }
}

impl CredentialArgs {
    /// True if any TLS option is set.
    pub fn has_tls_options(&self) -> bool {
        self.ca.is_some() || self.cert.is_some() || self.key.is_some() || self.server_name.is_some()
    }

    /// Returns the same trust settings without the client's certificate.
    pub fn without_certificate(&self) -> Self {
        Self {
            cert: None,
            key: None,
            ..self.clone()
        }
    }

    /// Loads the certificates and builds a TLS connector. `protocol` is the ALPN name: `h2` for
    /// gRPC.
    ///
    /// # Errors
    /// Returns [`CliError::Usage`] if a file or the server name is invalid.
    pub fn build_connector(&self, protocol: &str) -> Result<Dialler, CliError> {
        let usage = |error: TlsError| CliError::Usage(error.to_string());
        let authorities = match &self.ca {
            Some(ca) => Pem::read(ca).and_then(|ca| ca.root_store()),
            None => system_roots(),
        };
        let identity = match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => {
                let read = Pem::read(cert).and_then(|cert| cert.with_key(&Pem::read(key)?));
                Some(read.map_err(usage)?)
            }
            (None, None) => None,
            _ => return Err(usage(TlsError::Incomplete("--cert and --key"))),
        };
        let name = self.server_name.clone().map(|name| {
            ServerName::try_from(name.clone()).map_err(|_| {
                CliError::Usage(format!("--server-name: '{name}' is not a valid host name"))
            })
        });
        let mut config = client_config(identity, authorities.map_err(usage)?).map_err(usage)?;
        Arc::make_mut(&mut config).alpn_protocols = vec![protocol.into()];
        Ok(Dialler::new(move || config.clone(), name.transpose()?))
    }
}
