//! Settings for access from web pages.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{ArgGroup, Args};

use meridian_rpc::origins::{OriginError, normalize_origin, normalize_pattern, normalize_website};

/// The wildcard that allows every origin.
pub const ANY: &str = "*";

/// The files of the web pages, by their path below `node/helpdesk/bundle`.
pub type PageFiles = BTreeMap<String, Vec<u8>>;

/// Access from web pages.
#[derive(Clone, Debug, Default, Args)]
#[command(group(ArgGroup::new("any_url").args(["node_url", "public_url"]).multiple(true)))]
pub struct WebSettings {
    /// Allow web pages from this origin to call the node (CORS), such as https://www.example.com.
    /// Repeatable; https://*.example.com allows all subdomains, and `*` all origins. The node's own
    /// origin is always allowed.
    #[arg(long = "web-origins", env = "MERIDIAN_WEB_ORIGINS", value_name = "ORIGIN", value_parser = parse_origin, value_delimiter = ',')]
    pub web_origins: Vec<String>,
    /// The address at which browsers reach this very node, such as https://eu.chat.example.com.
    /// The pages change between the nodes that have one, and need no proxy.
    #[arg(long, env = "MERIDIAN_NODE_URL", value_name = "URL", value_parser = parse_node_url)]
    pub node_url: Option<String>,
    /// The address in emails and links, such as https://chat.example.com; by default --node-url.
    /// Enables OIDC sign-in at the desk, with --oidc-audience as the client id. The client
    /// secret, if any, is the file oidc-client-secret in --secrets.
    #[arg(long, env = "MERIDIAN_PUBLIC_URL", value_name = "URL", value_parser = normalize_origin)]
    pub public_url: Option<String>,
    /// Scopes to request at sign-in. Some providers need `groups` to send the role claim.
    #[arg(
        long,
        env = "MERIDIAN_OIDC_SCOPE",
        value_name = "SCOPES",
        default_value = "openid email profile",
        requires = "any_url"
    )]
    pub oidc_scope: String,
    /// For development: serve the web pages from this directory, such as node/helpdesk/bundle. It
    /// is read again for every page load.
    #[arg(long, env = "MERIDIAN_PAGES_DIR", value_name = "DIR")]
    pub pages_dir: Option<PathBuf>,
    /// Loads the pages that the program contains.
    #[arg(skip)]
    pub embedded_pages: Option<fn() -> PageFiles>,
}

impl WebSettings {
    /// Returns the address in emails, links and OIDC: `--public-url`, or else `--node-url`.
    pub fn public_url(&self) -> Option<&str> {
        self.public_url.as_deref().or(self.node_url.as_deref())
    }
}

/// Parses one exact origin that takes secure cookies, and that a content security policy can name.
fn parse_node_url(text: &str) -> Result<String, OriginError> {
    normalize_website(&normalize_origin(text)?)
}

fn parse_origin(text: &str) -> Result<String, OriginError> {
    if text == ANY {
        return Ok(ANY.to_owned());
    }

    normalize_pattern(text)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        web: WebSettings,
    }

    fn parse_flags(line: &str) -> Result<WebSettings, clap::Error> {
        let words = ["meridian-node"].into_iter().chain(line.split(' '));

        Flags::try_parse_from(words).map(|flags| flags.web)
    }

    #[test]
    fn the_public_url_defaults_to_the_node_url() {
        let alone = parse_flags("--node-url https://EU.example.com/ --oidc-scope openid").unwrap();
        assert_eq!(alone.public_url(), Some("https://eu.example.com"));

        let both =
            parse_flags("--node-url https://eu.example.com --public-url https://example.com");
        assert_eq!(both.unwrap().public_url(), Some("https://example.com"));
        assert!(parse_flags("--oidc-scope openid").is_err());
    }

    #[test]
    fn a_node_url_is_one_secure_origin() {
        assert!(parse_node_url("http://localhost:7001").is_ok());
        for (url, error) in [
            ("https://*.example.com", OriginError::Malformed),
            ("https://example.com/chat", OriginError::Malformed),
            ("http://example.com", OriginError::Insecure),
        ] {
            assert_eq!(parse_node_url(url), Err(error), "{url}");
        }
    }
}
