//! TLS for all connections of a node, with certificate reloading.
//!
//! Without certificates a node uses plaintext, and only on the local machine.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use meridian_runtime::blocking::spawn_blocking;
use meridian_runtime::log_throttle::LogThrottle;
use meridian_tls::config::{
    add_public_certificate, check_node_certificate, client_config, server_config, web_server_config,
};
use meridian_tls::dial::{Dialler, HandshakeError, describe_handshake_error};
use meridian_tls::files::Pem;
use meridian_tls::identity::node_name;
use meridian_tls::x509::CertificateInfo;
use meridian_tls::{ClientConfig, Identity, ServerConfig, ServerName, TlsAcceptor, TlsError};
use parking_lot::RwLock;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint, Uri};
use tower::Service as _;

use crate::base::env::{IncomingConnection, client_prefix};
use crate::base::metrics;
use crate::base::settings::NodeSettings;

/// Time limit for a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval for rereading the certificate files, which are small.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between warnings about an expiring certificate.
const EXPIRY_WARNING_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// The port that accepted a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerKind {
    /// The peer port. A certificate is required.
    Peers,
    /// The client port. A certificate is optional by default.
    Clients,
    /// The metrics and health port. A certificate is optional.
    Metrics,
}

/// A node's certificates and the TLS configurations built from them.
pub struct Tls {
    files: NodePemFiles<PathBuf>,
    cluster: String,
    node_id: u64,
    require_client_certs: bool,
    configs: RwLock<Arc<TlsConfigs>>,
    log_throttle: LogThrottle,
}

/// The configured PEM files, as paths or as contents.
#[derive(Clone, PartialEq, Eq)]
struct NodePemFiles<T> {
    ca: T,
    own: (T, T),
    /// The certificate that browsers see on the client port, and its key.
    public: Option<(T, T)>,
}

impl NodePemFiles<PathBuf> {
    fn read(&self) -> Result<NodePemFiles<Pem>, TlsError> {
        let pair = |(cert, key): &(PathBuf, PathBuf)| -> Result<_, TlsError> {
            Ok((Pem::read(cert)?, Pem::read(key)?))
        };
        Ok(NodePemFiles {
            ca: Pem::read(&self.ca)?,
            own: pair(&self.own)?,
            public: self.public.as_ref().map(pair).transpose()?,
        })
    }
}

struct TlsConfigs {
    /// The file contents, for detecting changes.
    files: NodePemFiles<Pem>,
    peers: Arc<ServerConfig>,
    clients: Arc<ServerConfig>,
    metrics: Arc<ServerConfig>,
    outgoing: Arc<ClientConfig>,
    own: Validity,
    public: Option<Validity>,
}

impl Tls {
    /// Loads the certificates and checks that they belong to this node. Returns `None` if TLS is
    /// off.
    ///
    /// # Errors
    /// [`TlsError`] with the file and the fix.
    pub fn open(settings: &NodeSettings) -> Result<Option<Arc<Self>>, TlsError> {
        let files = match (&settings.ca, &settings.cert, &settings.key) {
            (None, None, None) => return Ok(None),
            (Some(ca), Some(cert), Some(key)) => NodePemFiles {
                ca: ca.clone(),
                own: (cert.clone(), key.clone()),
                public: settings
                    .listen_cert
                    .clone()
                    .zip(settings.listen_key.clone()),
            },
            _ => return Err(TlsError::Incomplete("--ca, --cert and --key")),
        };
        let (cluster, node_id) = (settings.cluster.clone(), settings.node_id);
        let require_client_certs = settings.require_client_certs;
        let in_use =
            TlsConfigs::load_if_changed(&files, (&cluster, node_id), require_client_certs, None)?;
        Ok(in_use.map(|in_use| {
            Arc::new(Self {
                files,
                cluster,
                node_id,
                require_client_certs,
                configs: RwLock::new(Arc::new(in_use)),
                log_throttle: LogThrottle::default(),
            })
        }))
    }

    fn configs(&self) -> Arc<TlsConfigs> {
        self.configs.read().clone()
    }

    /// Returns the time until this node's certificate or its CA expires.
    pub fn expires_in(&self) -> Duration {
        self.configs().own.expires_in()
    }

    /// Time until the certificate that browsers see expires, if there is one.
    pub fn public_expires_in(&self) -> Option<Duration> {
        self.configs().public.as_ref().map(Validity::expires_in)
    }

    /// Performs the server handshake. Returns `None` on failure, and logs failures other than
    /// timeouts.
    pub async fn accept(
        self: Arc<Self>,
        listener: ListenerKind,
        connection: IncomingConnection,
    ) -> Option<IncomingConnection> {
        let (address, in_use) = (connection.address(), self.configs());
        let config = match listener {
            ListenerKind::Peers => &in_use.peers,
            ListenerKind::Clients => &in_use.clients,
            ListenerKind::Metrics => &in_use.metrics,
        };
        let handshake = TlsAcceptor::from(config.clone()).accept(connection);
        let reason = match timeout(HANDSHAKE_TIMEOUT, handshake).await {
            Ok(Ok(stream)) => {
                let chain = stream.get_ref().1.peer_certificates();
                let leaf = chain.and_then(|shown| shown.first());
                match leaf
                    .map(|shown| Identity::from_certificate(shown, &self.cluster))
                    .transpose()
                {
                    Ok(identity) => {
                        let connection = IncomingConnection::new(stream).with_address(address);
                        return Some(connection.with_identity(identity.map(Arc::new)));
                    }
                    Err(reason) => reason,
                }
            }
            Ok(Err(error)) => describe_handshake_error(&error),
            Err(_) => {
                metrics::observe_rejection("connection", "silent");
                return None;
            }
        };
        metrics::observe_rejection("connection", "tls");
        let address = address.map(client_prefix);
        if self
            .log_throttle
            .should_log(format!("{listener:?} {address:?} {reason}"))
        {
            tracing::warn!(?listener, ?address, reason, "TLS connection rejected");
        }
        None
    }

    /// Returns a channel to node `id`, which must present that node's certificate.
    pub fn connect(self: &Arc<Self>, id: u64, endpoint: Endpoint) -> Channel {
        let name = node_name(&self.cluster, id).ok();
        self.dial(id.to_string(), name, endpoint)
    }

    /// Returns a channel to the client port of any node.
    pub fn connect_as_client(self: &Arc<Self>, endpoint: Endpoint) -> Channel {
        self.dial(endpoint.uri().to_string(), None, endpoint)
    }

    fn dial(
        self: &Arc<Self>,
        peer: String,
        name: Option<ServerName<'static>>,
        endpoint: Endpoint,
    ) -> Channel {
        let tls = self.clone();
        let dialler = Dialler::new(move || tls.configs().outgoing.clone(), name);
        let tls = self.clone();
        endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: Uri| {
            let (tls, peer) = (tls.clone(), peer.clone());
            let dialled = dialler.clone().call(uri);
            async move {
                let dialled = dialled.await;
                if let Err(error) = &dialled
                    && let Some(HandshakeError(reason)) = error.downcast_ref()
                    && tls.log_throttle.should_log(format!("{peer} {reason}"))
                {
                    tracing::warn!(node = %peer, reason, "a node is not trusted");
                }
                dialled
            }
        }))
    }

    /// Reloads the certificates periodically and on SIGHUP, and warns before they expire. Open
    /// connections are not affected.
    pub async fn run_reload(self: Arc<Self>) {
        let mut hangups = signal(SignalKind::hangup()).ok();
        let (mut last_error, mut reminded) = (None, None::<Instant>);
        loop {
            let in_use = self.configs();
            if reminded.is_none_or(|at| at.elapsed() >= EXPIRY_WARNING_INTERVAL) {
                if in_use.own.expires_soon() {
                    reminded = Some(Instant::now());
                    tracing::warn!(until = %in_use.own.until, file = %self.files.own.0.display(), "the certificate of this node expires soon: renew it (meridian certs node), and put the new one in its place");
                }
                if let (Some(public), Some((file, _))) = (&in_use.public, &self.files.public)
                    && public.expires_soon()
                {
                    reminded = Some(Instant::now());
                    tracing::warn!(until = %public.until, file = %file.display(), "the certificate that browsers see expires soon: put a new one in its place");
                }
            }
            let hangup = async {
                match &mut hangups {
                    Some(hangups) => hangups.recv().await,
                    None => std::future::pending().await,
                }
            };
            let on_sighup = tokio::select! {
                _ = hangup => true,
                () = sleep(RELOAD_INTERVAL) => false,
            };
            let tls = self.clone();
            let reloaded = spawn_blocking(move || tls.reload()).await;
            match reloaded.unwrap_or_else(|e| Err(TlsError::Library(e.to_string()))) {
                Ok(true) => {
                    (last_error, reminded) = (None, None);
                    let until = self.configs().own.until;
                    tracing::info!(%until, "new certificates are in use");
                }
                Ok(false) => {
                    last_error = None;
                    if on_sighup {
                        tracing::info!("the certificates are the same as before");
                    }
                }
                Err(error) => {
                    let reason = error.to_string();
                    if on_sighup || last_error.as_ref() != Some(&reason) {
                        tracing::warn!(
                            reason,
                            "new certificates are invalid; the previous ones stay in use"
                        );
                    }
                    last_error = Some(reason);
                }
            }
        }
    }

    /// Reloads the certificates. Returns true if they changed.
    fn reload(&self) -> Result<bool, TlsError> {
        let (owner, former) = ((self.cluster.as_str(), self.node_id), self.configs());
        let new = TlsConfigs::load_if_changed(
            &self.files,
            owner,
            self.require_client_certs,
            Some(&former.files),
        )?;
        let Some(new) = new else { return Ok(false) };
        *self.configs.write() = Arc::new(new);
        Ok(true)
    }
}

impl TlsConfigs {
    /// Loads the files. Returns `None` if they are unchanged.
    fn load_if_changed(
        paths: &NodePemFiles<PathBuf>,
        owner: (&str, u64),
        require_client_certs: bool,
        before: Option<&NodePemFiles<Pem>>,
    ) -> Result<Option<Self>, TlsError> {
        let files = paths.read()?;
        if before == Some(&files) {
            return Ok(None);
        }
        let (ca, (cert, key)) = (&files.ca, &files.own);
        let (roots, own) = (ca.root_store()?, cert.with_key(key)?);
        check_node_certificate(cert, &own, &roots, owner)?;
        let mut clients = web_server_config(own.clone(), roots.clone(), require_client_certs)?;
        let mut public = None;
        if let Some((cert, key)) = &files.public {
            let shown = cert.with_key(key)?;
            add_public_certificate(&mut clients, own.clone(), shown, &roots);
            public = Some(Validity::new(&cert.certificate_infos()?, &[]));
        }
        Ok(Some(Self {
            peers: server_config(own.clone(), roots.clone(), true, &["h2"])?,
            clients,
            metrics: server_config(own.clone(), roots.clone(), false, &["http/1.1"])?,
            outgoing: client_config(Some(own.clone()), roots.clone())?,
            own: Validity::new(&cert.certificate_infos()?, &ca.certificate_infos()?),
            public,
            files,
        }))
    }
}

/// The time in which a certificate can be used.
struct Validity {
    from: Timestamp,
    until: Timestamp,
}

impl Validity {
    /// Ends with the certificate, or with its CA if that is earlier.
    fn new(own: &[CertificateInfo], cas: &[CertificateInfo]) -> Self {
        let Some(first) = own.first() else {
            let (from, until) = (Timestamp::MIN, Timestamp::MIN);
            return Self { from, until };
        };
        let signed = cas.iter().filter(|a| a.subject == first.issuer);
        let most = signed.map(|a| a.not_after).max().unwrap_or(Timestamp::MAX);
        Self {
            from: first.not_before,
            until: first.not_after.min(most),
        }
    }

    fn expires_in(&self) -> Duration {
        let left = Timestamp::now().duration_until(self.until);
        left.try_into().unwrap_or_default()
    }

    /// Returns true if less than a tenth of the lifetime is left.
    fn expires_soon(&self) -> bool {
        let last_tenth = self.from.duration_until(self.until) / 10;
        Timestamp::now().duration_until(self.until) < last_tenth
    }
}
