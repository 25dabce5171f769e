//! Settings for access from web pages.

use clap::Args;
use tonic::codegen::http::{HeaderValue, Uri};

/// The wildcard that allows every origin.
pub(crate) const ANY: &str = "*";

/// Access from web pages.
#[derive(Clone, Debug, Default, Args)]
pub struct WebSettings {
    /// Allow web pages from this origin to call the node (CORS), such as https://www.example.com.
    /// Repeatable; `*` allows all. The node's own origin is always allowed.
    #[arg(long = "web-origins", env = "MERIDIAN_WEB_ORIGINS", value_name = "ORIGIN", value_parser = parse_origin, value_delimiter = ',')]
    pub web_origins: Vec<HeaderValue>,
}

/// Parses an origin and normalizes it as browsers do (RFC 6454, section 6.2), because origins are
/// compared exactly.
fn parse_origin(text: &str) -> Result<HeaderValue, String> {
    if text == ANY {
        return Ok(HeaderValue::from_static(ANY));
    }
    let written = || {
        let uri: Uri = text.parse().ok()?;
        let default_port = match uri.scheme_str()? {
            "http" => 80,
            "https" => 443,
            _ => return None,
        };
        let is_bare = uri.path() == "/" && uri.query().is_none() && !text.contains('@');
        let host = uri.host().filter(|_| is_bare)?.to_lowercase();
        let port = uri.port_u16().filter(|port| *port != default_port);
        let port = port.map_or_else(String::new, |port| format!(":{port}"));
        format!("{}://{host}{port}", uri.scheme_str()?).parse().ok()
    };
    written().ok_or_else(|| {
        format!(
            "'{text}' is not an origin; use a URL without a path, such as \
             https://www.example.com, or * for all"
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
        ];
        for given in wrong {
            assert!(parse_origin(given).is_err(), "{given}");
        }
    }
}
