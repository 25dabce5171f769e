//! The way to the collector of traces and figures. They name people and chats, so nobody else is to hear them.
//!
//! TLS is ours here, too: where tonic's own is compiled in, as the exporters would have it, tonic refuses to call an `https://`
//! address over any other, and so would no node reach another.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use meridian_tls::config::{client, system_authorities};
use meridian_tls::dial::Dialler;
use meridian_tls::files::Pem;
use meridian_tls::{ClientConfig, TlsError};
use parking_lot::Mutex;
use tonic::transport::{Channel, Endpoint};

use crate::blocking::block_in_place;
use crate::env::Network;
use crate::settings::NodeSettings;

/// How long a connection may take, and an answer.
const ANSWERS_WITHIN: Duration = Duration::from_secs(10);

const NO_ADDRESS: &str = "is no address; give https://HOST:PORT";
const IN_THE_CLEAR: &str = "is on another machine, and others on the way could read what is sent there; give an address with \
                            https://, or a collector on this machine that passes it on";

/// Opens it; `None` where the settings name no collector. Over TLS it must be trusted by this system, or by the node's own
/// authorities, and is shown the node's certificate if it asks for one.
///
/// # Errors
/// What is wrong with the address or the certificates, and the cure.
pub fn open(settings: &NodeSettings, network: &dyn Network) -> Result<Option<Channel>, String> {
    let address = settings.otlp.as_str();
    if address.is_empty() {
        return Ok(None);
    }
    let wrong = |why: &str| format!("--otlp: {address} {why}");
    let endpoint = Endpoint::from_shared(address.to_owned());
    let endpoint = endpoint
        .map_err(|_| wrong(NO_ADDRESS))?
        .connect_timeout(ANSWERS_WITHIN)
        .timeout(ANSWERS_WITHIN);
    let private = endpoint.uri().host().map(|host| network.is_private(host));
    match (endpoint.uri().scheme_str(), private) {
        (Some("https"), Some(_)) => {}
        (Some("http"), Some(true)) => return Ok(Some(network.connect(endpoint))),
        (Some("http"), Some(false)) => return Err(wrong(IN_THE_CLEAR)),
        _ => return Err(wrong(NO_ADDRESS)),
    }
    let own = match (&settings.ca, &settings.cert, &settings.key) {
        (Some(ca), Some(cert), Some(key)) => Some([ca.clone(), cert.clone(), key.clone()]),
        _ => None,
    };
    let look = move || trust(own.as_ref());
    let in_use = Mutex::new(look().map_err(|e| e.to_string())?);
    // Looked at anew for each connection. What does not fit is told of by `secure`, and the former stays in use.
    let config = move || {
        let mut in_use = in_use.lock();
        if let Ok(new) = block_in_place(&look) {
            *in_use = new;
        }
        in_use.clone()
    };
    Ok(Some(
        endpoint.connect_with_connector_lazy(Dialler::new(config, None)),
    ))
}

/// What a connection is made with: trust in what this system trusts, and, of a node that has certificates, in its authorities.
fn trust(own: Option<&[PathBuf; 3]>) -> Result<Arc<ClientConfig>, TlsError> {
    let system = system_authorities();
    let Some([ca, cert, key]) = own else {
        return client(None, system?);
    };
    let mut trusted = Arc::unwrap_or_clone(Pem::read(ca)?.authorities()?);
    // Where none are installed, its own are enough.
    if let Ok(system) = system {
        trusted.roots.extend(system.roots.iter().cloned());
    }
    let own = Pem::read(cert)?.with_key(&Pem::read(key)?)?;
    client(Some(own), Arc::new(trusted))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::Environment;

    #[tokio::test]
    async fn what_goes_to_another_machine_is_encrypted() {
        let network = Environment::real().network;
        let opened = |otlp: &str| {
            let otlp = format!("--otlp={otlp}");
            let arguments = ["meridian-node", "--node-id=1", "--data=.", &otlp];
            let settings: NodeSettings = clap::Parser::parse_from(arguments);
            open(&settings, &*network).map(|way| way.is_some())
        };
        assert_eq!(opened(""), Ok(false));
        assert_eq!(opened("http://127.0.0.1:4317"), Ok(true));
        assert_eq!(opened("http://localhost:4317"), Ok(true));
        for (address, why) in [
            ("http://10.0.0.1:4317", IN_THE_CLEAR),
            ("http://collector:4317", IN_THE_CLEAR),
            ("collector:4317", NO_ADDRESS),
            ("ftp://collector", NO_ADDRESS),
            ("a collector", NO_ADDRESS),
        ] {
            assert_eq!(opened(address), Err(format!("--otlp: {address} {why}")));
        }
    }
}
