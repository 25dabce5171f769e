//! Builds rustls server and client configurations.

use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier as _;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::UnixTime;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion};

use crate::crypto::provider;
use crate::error::{TlsError, describe_certificate_error};
use crate::files::Pem;
use crate::identity::{Identity, node_name};
use crate::selection::{CaHintVerifier, CertificateSelector, PublicCertificates};

pub(crate) fn library_error(error: impl std::fmt::Display) -> TlsError {
    TlsError::Library(error.to_string())
}

/// Builds a server configuration that presents `own`. Client certificates must chain to `roots`,
/// and are optional unless `required`. `protocols` lists ALPN names in order of preference.
///
/// # Errors
/// [`TlsError::Library`].
pub fn server_config(
    own: Arc<CertifiedKey>,
    roots: Arc<RootCertStore>,
    required: bool,
    protocols: &[&str],
) -> Result<Arc<ServerConfig>, TlsError> {
    build_server_config(own, roots, required, protocols, &[&TLS13])
}

/// Builds the server configuration of the client port, which browsers and proxies also use.
///
/// It adds HTTP/1.1 and TLS 1.2, because nginx before 1.23.4 offers nothing newer by default.
/// rustls limits TLS 1.2 to forward secrecy and authenticated encryption.
///
/// # Errors
/// [`TlsError::Library`].
pub fn web_server_config(
    own: Arc<CertifiedKey>,
    roots: Arc<RootCertStore>,
    required: bool,
) -> Result<Arc<ServerConfig>, TlsError> {
    build_server_config(own, roots, required, &["h2", "http/1.1"], &[&TLS13, &TLS12])
}

fn build_server_config(
    own: Arc<CertifiedKey>,
    roots: Arc<RootCertStore>,
    required: bool,
    protocols: &[&str],
    versions: &[&'static SupportedProtocolVersion],
) -> Result<Arc<ServerConfig>, TlsError> {
    let mut clients = WebPkiClientVerifier::builder_with_provider(roots, provider());
    if !required {
        clients = clients.allow_unauthenticated();
    }
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(versions)
        .map_err(library_error)?
        .with_client_cert_verifier(clients.build().map_err(library_error)?)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    // The extended master secret binds a TLS 1.2 session to its handshake (RFC 7627).
    config.require_ems = true;
    config.alpn_protocols = protocols.iter().map(|name| (*name).into()).collect();
    Ok(Arc::new(config))
}

/// Presents one of `public` to clients that request its host name and do not announce a cluster CA.
/// Client verification is unchanged.
pub fn add_public_certificates(
    config: &mut Arc<ServerConfig>,
    own: Arc<CertifiedKey>,
    public: Arc<PublicCertificates>,
    roots: &RootCertStore,
) {
    let both = CertificateSelector::new(own, public, roots);
    Arc::make_mut(config).cert_resolver = Arc::new(both);
}

/// Builds an HTTP/2 client configuration that trusts `roots` and presents `own`, if given.
///
/// # Errors
/// [`TlsError::Library`].
pub fn client_config(
    own: Option<Arc<CertifiedKey>>,
    roots: Arc<RootCertStore>,
) -> Result<Arc<ClientConfig>, TlsError> {
    let inner = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider());
    let verifier = CaHintVerifier::new(inner.build().map_err(library_error)?, &roots);
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .map_err(library_error)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match own {
        Some(own) => config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
        None => config.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![b"h2".into()];
    Ok(Arc::new(config))
}

/// Returns the CAs that the system trusts.
///
/// # Errors
/// [`TlsError::System`] if there are none.
pub fn system_roots() -> Result<Arc<RootCertStore>, TlsError> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        let why = found.errors.first();
        let why = why.map_or_else(|| "none is installed".to_owned(), ToString::to_string);
        return Err(TlsError::System(why));
    }
    Ok(Arc::new(roots))
}

/// Checks that a certificate names the node, chains to `roots`, and is currently valid for server
/// and client use.
///
/// # Errors
/// [`TlsError::InvalidFile`] with the problem and its fix.
pub fn check_node_certificate(
    file: &Pem,
    own: &CertifiedKey,
    roots: &Arc<RootCertStore>,
    (cluster, id): (&str, u64),
) -> Result<(), TlsError> {
    let name = node_name(cluster, id)?;
    let invalid = |error: rustls::Error| match error {
        rustls::Error::InvalidCertificate(why) => file.invalid_file(format!(
            "the certificate {}",
            describe_certificate_error(&why)
        )),
        other => file.invalid_file(other.to_string()),
    };
    let [first, others @ ..] = own.cert.as_slice() else {
        return Err(file.invalid_file("holds no certificate"));
    };
    let identity =
        Identity::from_certificate(first, cluster).map_err(|why| file.invalid_file(why))?;
    if identity.node != Some(id) {
        let name = name.to_str();
        return Err(file.invalid_file(format!(
            "is the certificate of {identity}, not of node {id}: it must have the name {name} (meridian certs node {id} makes one)"
        )));
    }
    let (trusted, now) = (roots.clone(), UnixTime::now());
    let servers = WebPkiServerVerifier::builder_with_provider(trusted.clone(), provider());
    let servers = servers.build().map_err(library_error)?;
    servers
        .verify_server_cert(first, others, &name, &[], now)
        .map_err(invalid)?;
    let clients = WebPkiClientVerifier::builder_with_provider(trusted, provider());
    let clients = clients.build().map_err(library_error)?;
    clients
        .verify_client_cert(first, others, now)
        .map_err(invalid)?;
    Ok(())
}
