//! Connects to the OTLP collector. Traces and metrics name people and chats, so remote connections
//! require TLS.
//!
//! This uses our TLS connector, not tonic's. With its TLS feature enabled, tonic rejects `https://`
//! addresses over custom connectors. That would break connections between nodes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use meridian_runtime::blocking::block_in_place;
use meridian_tls::config::{client_config, system_roots};
use meridian_tls::dial::Dialler;
use meridian_tls::files::Pem;
use meridian_tls::{ClientConfig, TlsError};
use parking_lot::Mutex;
use tonic::transport::{Channel, Endpoint};

use crate::env::Network;
use crate::settings::NodeSettings;

/// Timeout for connecting and for each request.
const TIMEOUT: Duration = Duration::from_secs(10);

const INVALID_URL: &str = "is not a valid URL; use https://HOST:PORT";
const TLS_REQUIRED: &str =
    "is on another machine and is not encrypted; use https://, or a collector on this machine";

/// Opens a channel to the collector, or returns `None` if none is configured.
///
/// With TLS, the system's CAs and the node's CAs are trusted. The node presents its certificate on
/// request.
///
/// # Errors
/// The address or the certificates are invalid.
pub fn open_channel(
    settings: &NodeSettings,
    network: &dyn Network,
) -> Result<Option<Channel>, String> {
    let address = settings.otlp.as_str();
    if address.is_empty() {
        return Ok(None);
    }
    let wrong = |why: &str| format!("--otlp: {address} {why}");
    let endpoint = Endpoint::from_shared(address.to_owned());
    let endpoint = endpoint
        .map_err(|_| wrong(INVALID_URL))?
        .connect_timeout(TIMEOUT)
        .timeout(TIMEOUT);
    let private = endpoint.uri().host().map(|host| network.is_private(host));
    match (endpoint.uri().scheme_str(), private) {
        (Some("https"), Some(_)) => {}
        (Some("http"), Some(true)) => return Ok(Some(network.connect(endpoint))),
        (Some("http"), Some(false)) => return Err(wrong(TLS_REQUIRED)),
        _ => return Err(wrong(INVALID_URL)),
    }
    let own = match (&settings.ca, &settings.cert, &settings.key) {
        (Some(ca), Some(cert), Some(key)) => Some([ca.clone(), cert.clone(), key.clone()]),
        _ => None,
    };
    let load = move || load_tls_config(own.as_ref());
    let in_use = Mutex::new(load().map_err(|e| e.to_string())?);
    // Reload for each connection. On error keep the previous configuration; the `tls` module logs
    // the problem.
    let config = move || {
        let mut in_use = in_use.lock();
        if let Ok(new) = block_in_place(&load) {
            *in_use = new;
        }
        in_use.clone()
    };
    Ok(Some(
        endpoint.connect_with_connector_lazy(Dialler::new(config, None)),
    ))
}

/// Builds a TLS configuration that trusts the system's CAs and the node's, if it has any.
fn load_tls_config(own: Option<&[PathBuf; 3]>) -> Result<Arc<ClientConfig>, TlsError> {
    let system = system_roots();
    let Some([ca, cert, key]) = own else {
        return client_config(None, system?);
    };
    let mut trusted = Arc::unwrap_or_clone(Pem::read(ca)?.root_store()?);
    // The node's CAs suffice if the system has none.
    if let Ok(system) = system {
        trusted.roots.extend(system.roots.iter().cloned());
    }
    let own = Pem::read(cert)?.with_key(&Pem::read(key)?)?;
    client_config(Some(own), Arc::new(trusted))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::Environment;

    #[tokio::test]
    async fn remote_collector_requires_tls() {
        let network = Environment::real().network;
        let opened = |otlp: &str| {
            let otlp = format!("--otlp={otlp}");
            let arguments = ["meridian-node", "--node-id=1", "--data-dir=.", &otlp];
            let settings: NodeSettings = clap::Parser::parse_from(arguments);
            open_channel(&settings, &*network).map(|way| way.is_some())
        };
        assert_eq!(opened(""), Ok(false));
        assert_eq!(opened("http://127.0.0.1:4317"), Ok(true));
        assert_eq!(opened("http://localhost:4317"), Ok(true));
        for (address, why) in [
            ("http://10.0.0.1:4317", TLS_REQUIRED),
            ("http://collector:4317", TLS_REQUIRED),
            ("collector:4317", INVALID_URL),
            ("ftp://collector", INVALID_URL),
            ("a collector", INVALID_URL),
        ] {
            assert_eq!(opened(address), Err(format!("--otlp: {address} {why}")));
        }
    }
}
