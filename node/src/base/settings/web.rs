//! Settings for access from web pages.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;

use crate::base::origins::{OriginError, normalize_origin, normalize_pattern};

/// The wildcard that allows every origin.
pub(crate) const ANY: &str = "*";

/// The files of the web pages, by their path below `node/pages`.
pub type PageFiles = BTreeMap<String, Vec<u8>>;

/// Access from web pages.
#[derive(Clone, Debug, Default, Args)]
pub struct WebSettings {
    /// Allow web pages from this origin to call the node (CORS), such as https://www.example.com.
    /// Repeatable; https://*.example.com allows all subdomains, and `*` all origins. The node's own
    /// origin is always allowed.
    #[arg(long = "web-origins", env = "MERIDIAN_WEB_ORIGINS", value_name = "ORIGIN", value_parser = parse_origin, value_delimiter = ',')]
    pub web_origins: Vec<String>,
    /// The address at which browsers reach this node, such as https://eu.chat.example.com.
    #[arg(long, env = "MERIDIAN_NODE_URL", value_name = "URL", value_parser = normalize_origin)]
    pub node_url: Option<String>,
    /// The address at which browsers reach the nodes, such as https://chat.example.com. Enables
    /// OIDC sign-in at the desk, with --oidc-audience as the client id. Transcript links use it.
    #[arg(long, env = "MERIDIAN_PUBLIC_URL", value_name = "URL", value_parser = normalize_origin)]
    pub public_url: Option<String>,
    /// Read the OIDC client secret from this file. Omit it for a public client.
    #[arg(
        long,
        env = "MERIDIAN_OIDC_CLIENT_SECRET_FILE",
        value_name = "FILE",
        requires = "public_url"
    )]
    pub oidc_client_secret_file: Option<PathBuf>,
    /// Scopes to request at sign-in. Some providers need `groups` to send the role claim.
    #[arg(
        long,
        env = "MERIDIAN_OIDC_SCOPE",
        value_name = "SCOPES",
        default_value = "openid email profile",
        requires = "public_url"
    )]
    pub oidc_scope: String,
    /// For development: serve the web pages from this directory, such as node/pages. It is read
    /// again for every page load.
    #[arg(long, env = "MERIDIAN_PAGES_DIR", value_name = "DIR")]
    pub pages_dir: Option<PathBuf>,
    /// Loads the pages that the program contains.
    #[arg(skip)]
    pub embedded_pages: Option<fn() -> PageFiles>,
}

fn parse_origin(text: &str) -> Result<String, OriginError> {
    if text == ANY {
        return Ok(ANY.to_owned());
    }

    normalize_pattern(text)
}
