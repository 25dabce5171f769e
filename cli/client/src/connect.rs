//! Turns a list of nodes and credentials into a [`Client`].

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use meridian_tls::config::{client_config, system_roots};
use meridian_tls::dial::Dialler;
use meridian_tls::files::Pem;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::client::Client;
use crate::error::ClientError;
use crate::first_node::FirstNode;
use crate::rotation::{ATTEMPT_TIMEOUT, NodeRotation};

/// Time of silence after which a connection is pinged.
const PING_INTERVAL: Duration = Duration::from_secs(2);
/// Default time for which a call is retried. Writes resume within 15 s of a leader's loss.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The settings of a [`Client`], from [`Client::builder`].
#[derive(Clone)]
#[must_use]
pub struct ClientBuilder {
    nodes: Vec<String>,
    ca_file: Option<PathBuf>,
    api_key: Option<String>,
    timeout: Duration,
}

impl Client {
    /// Starts to configure a client for these nodes, such as `https://eu.example.com:7001`.
    ///
    /// List the nearest node first, because the client returns to it within about 30 s of its
    /// recovery. A bare `HOST:PORT` uses TLS only if a CA file is set.
    pub fn builder(nodes: impl IntoIterator<Item = impl AsRef<str>>) -> ClientBuilder {
        let nodes = nodes.into_iter().map(|url| url.as_ref().trim().to_owned());
        ClientBuilder {
            nodes: nodes.filter(|url| !url.is_empty()).collect(),
            ca_file: None,
            api_key: None,
            timeout: CALL_TIMEOUT,
        }
    }

    /// Builds a client from the command line's variables: `MERIDIAN_ENDPOINTS` has the nodes,
    /// separated by commas, `MERIDIAN_CA` the CA file, and `MERIDIAN_TOKEN` the API key.
    /// The default is a node at `127.0.0.1:7001`.
    ///
    /// # Errors
    /// See [`ClientBuilder::build`].
    pub fn from_env() -> Result<Self, ClientError> {
        let read = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let nodes = read("MERIDIAN_ENDPOINTS");

        let mut builder = Self::builder(nodes.as_deref().unwrap_or("127.0.0.1:7001").split(','));
        builder.ca_file = read("MERIDIAN_CA").map(PathBuf::from);
        builder.api_key = read("MERIDIAN_TOKEN");
        builder.build()
    }
}

impl ClientBuilder {
    /// Trusts the CA in this PEM file, instead of the system's CAs.
    pub fn ca_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.ca_file = Some(path.into());
        self
    }

    /// Sends this API key or token with every call.
    pub fn api_key(mut self, key: impl Into<String>) -> Self {
        self.api_key = Some(key.into());
        self
    }

    /// Sets the time for which a call is retried; the default is 30 s. Keep it under ten minutes,
    /// after which the cluster forgets a request id. Open streams reconnect without a limit.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Builds the client, which connects on first use. It needs a Tokio runtime.
    ///
    /// # Errors
    /// [`ClientError::InvalidSetting`], also if the key would leave this machine unencrypted.
    pub fn build(self) -> Result<Client, ClientError> {
        if self.nodes.is_empty() {
            return Err(invalid(
                "nodes",
                "the list is empty; give https://HOST:PORT",
            ));
        }

        let channels = self.nodes.iter().map(|url| self.open_channel(url));
        let channels: Vec<Channel> = channels.collect::<Result<_, _>>()?;
        let first = FirstNode::from_channel(channels[0].clone());
        let node_count = channels.len();
        let mut nodes = NodeRotation::new(channels)
            .with_way_back(first, node_count)
            .with_patience();

        if let Some(key) = &self.api_key {
            let mut header: AsciiMetadataValue = format!("Bearer {}", key.trim())
                .parse()
                .map_err(|_| invalid("api_key", "has a control character; give the key alone"))?;
            header.set_sensitive(true);
            nodes = nodes.with_authorization(header);
        }
        Ok(Client::new(nodes, self.timeout))
    }

    fn open_channel(&self, url: &str) -> Result<Channel, ClientError> {
        let reject =
            |why: &str| invalid("nodes", &format!("'{url}' {why}; give https://HOST:PORT"));
        let full = match self.ca_file {
            _ if url.contains("://") => url.to_owned(),
            Some(_) => format!("https://{url}"),
            None => format!("http://{url}"),
        };
        let uri: Uri = full.parse().map_err(|_| reject("is not a URL"))?;
        let endpoint =
            enable_keepalive(Endpoint::from(uri.clone())).connect_timeout(ATTEMPT_TIMEOUT);

        match uri.scheme_str() {
            Some("https") => Ok(endpoint.connect_with_connector_lazy(self.build_dialler()?)),
            Some("http") if self.ca_file.is_some() => Err(reject("would ignore the CA file")),
            Some("http") if self.api_key.is_some() && !is_loopback_host(uri.host()) => {
                Err(reject("would send the key unencrypted"))
            }
            Some("http") => Ok(endpoint.connect_lazy()),
            _ => Err(reject("has an unknown scheme")),
        }
    }

    fn build_dialler(&self) -> Result<Dialler, ClientError> {
        let roots = match &self.ca_file {
            Some(path) => Pem::read(path).and_then(|pem| pem.root_store()),
            None => system_roots(),
        };
        let config = roots
            .and_then(|roots| client_config(None, roots))
            .map_err(|error| invalid("ca_file", &error.to_string()))?;
        Ok(Dialler::new(move || config.clone(), None))
    }
}

/// Makes a connection fail within 5 s if its node freezes, well inside an agent's grace period.
pub fn enable_keepalive(endpoint: Endpoint) -> Endpoint {
    endpoint
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(ATTEMPT_TIMEOUT)
        .keep_alive_while_idle(true)
}

/// Returns true if the host is `localhost` or a loopback address.
pub fn is_loopback_host(host: Option<&str>) -> bool {
    let host = host.unwrap_or_default().trim_matches(['[', ']']);
    let address = host.parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

fn invalid(setting: &'static str, problem: &str) -> ClientError {
    ClientError::InvalidSetting {
        setting,
        problem: problem.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn names_the_invalid_setting() {
        let node = |url: &str| Client::builder([url]);
        for (builder, expected) in [
            (node(" "), "nodes: the list is empty"),
            (node("a b"), "nodes: 'a b' is not a URL"),
            (node("ftp://a:1"), "unknown scheme"),
            (node("a:1").api_key("key"), "unencrypted"),
            (node("http://a:1").ca_file("ca.pem"), "would ignore the CA"),
            (node("a:1").ca_file("missing.pem"), "ca_file: "),
            (node("[::1]:1").api_key("two\nlines"), "api_key: "),
        ] {
            let error = builder.build().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn gives_up_on_an_unreachable_cluster() {
        let client = Client::builder(["127.0.0.1:1"]).build().unwrap();
        let session = client.sign_on("anna").await;
        assert!(matches!(session, Err(ClientError::Unavailable(_))));
    }
}
