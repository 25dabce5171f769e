//! Settings for access from web pages.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use tonic::codegen::http::{HeaderValue, Uri};

/// The wildcard that allows every origin.
pub(crate) const ANY: &str = "*";

/// The files of the web pages, by their path below `node/pages`.
pub type PageFiles = BTreeMap<String, Vec<u8>>;

/// Access from web pages.
#[derive(Clone, Debug, Default, Args)]
pub struct WebSettings {
    /// Allow web pages from this origin to call the node (CORS), such as https://www.example.com.
    /// Repeatable; `*` allows all. The node's own origin is always allowed.
    #[arg(long = "web-origins", env = "MERIDIAN_WEB_ORIGINS", value_name = "ORIGIN", value_parser = parse_origin, value_delimiter = ',')]
    pub web_origins: Vec<HeaderValue>,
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

fn parse_origin(text: &str) -> Result<HeaderValue, String> {
    if text == ANY {
        return Ok(HeaderValue::from_static(ANY));
    }
    let origin = normalize_origin(text).map_err(|problem| format!("{problem}, or * for all"))?;
    HeaderValue::try_from(origin).map_err(|error| error.to_string())
}

/// Normalizes an origin as browsers do (RFC 6454, section 6.2), because origins are compared
/// exactly. The result is safe in HTML and in a content security policy.
///
/// # Errors
/// The text is not an origin.
pub fn normalize_origin(text: &str) -> Result<String, String> {
    let written = || {
        let uri: Uri = text.parse().ok()?;
        let default_port = match uri.scheme_str()? {
            "http" => 80,
            "https" => 443,
            _ => return None,
        };
        let is_bare = uri.path() == "/" && uri.query().is_none() && !text.contains('@');
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:[]".contains(&byte);
        let host = uri
            .host()
            .filter(|host| is_bare && !host.is_empty() && host.bytes().all(is_plain))?
            .to_lowercase();
        let port = uri.port_u16().filter(|port| *port != default_port);
        let port = port.map_or_else(String::new, |port| format!(":{port}"));
        Some(format!("{}://{host}{port}", uri.scheme_str()?))
    };
    written().ok_or_else(|| {
        format!(
            "'{text}' is not an origin; use a URL without a path, such as \
             https://www.example.com"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalizes_origins_like_browsers() {
        for (given, written) in [
            ("https://www.example.com", "https://www.example.com"),
            ("https://WWW.Example.com:443/", "https://www.example.com"),
            ("http://localhost:5173", "http://localhost:5173"),
            ("http://[::1]:80", "http://[::1]"),
            ("*", "*"),
        ] {
            assert_eq!(
                parse_origin(given).as_ref().map(HeaderValue::as_bytes),
                Ok(written.as_bytes())
            );
        }
        let wrong = [
            "",
            "www.example.com",
            "https://example.com/chat",
            "https://example.com/?a=b",
            "https://ana@example.com",
            "ftp://example.com",
            "null",
            "https://a;sandbox",
            "https://*",
        ];
        for given in wrong {
            assert!(parse_origin(given).is_err(), "{given}");
        }
    }
}
