//! TLS on every connection of this node, by certificates that may change while it runs.
//!
//! Without certificates it talks in the clear, and then to nobody outside this machine.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use meridian_tls::config::{check_node, client, server, show_public};
use meridian_tls::dial::{Dialler, Distrust, told};
use meridian_tls::files::Pem;
use meridian_tls::identity::node_name;
use meridian_tls::read::Facts;
use meridian_tls::{ClientConfig, Identity, ServerConfig, ServerName, TlsAcceptor, TlsError};
use parking_lot::{Mutex, RwLock};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint, Uri};
use tower::Service as _;

use crate::blocking::spawn_blocking;
use crate::env::{IncomingConnection, client_prefix};
use crate::metrics;
use crate::settings::NodeSettings;

/// By when a handshake must be over.
const GREETS_WITHIN: Duration = Duration::from_secs(10);
/// So often the files are looked at: three that are small.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// So often the log tells that the certificate is about to expire.
const REMIND_EVERY: Duration = Duration::from_secs(24 * 60 * 60);
/// A complaint is not told again for so long.
const COMPLAIN_EVERY: Duration = Duration::from_secs(60);
/// So many complaints are told in that time.
const COMPLAINTS_MAX: usize = 100;

/// What somebody connects to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Door {
    /// Other nodes; they show a certificate.
    Peers,
    /// Clients; they may.
    Clients,
    /// Readers of metrics and health; they may.
    Pages,
}

/// The certificates of a node, and what is made of them.
pub struct Tls {
    files: Files<PathBuf>,
    cluster: String,
    node_id: u64,
    clients_show: bool,
    in_use: RwLock<Arc<InUse>>,
    complaints: Complaints,
}

/// The files that the settings name: their paths, or what was read from them.
#[derive(Clone, PartialEq, Eq)]
struct Files<T> {
    authorities: T,
    own: (T, T),
    /// The certificate that browsers see on the port of clients, and its key.
    public: Option<(T, T)>,
}

impl Files<PathBuf> {
    fn read(&self) -> Result<Files<Pem>, TlsError> {
        let pair = |(cert, key): &(PathBuf, PathBuf)| -> Result<_, TlsError> {
            Ok((Pem::read(cert)?, Pem::read(key)?))
        };
        Ok(Files {
            authorities: Pem::read(&self.authorities)?,
            own: pair(&self.own)?,
            public: self.public.as_ref().map(pair).transpose()?,
        })
    }
}

struct InUse {
    /// As they were read.
    files: Files<Pem>,
    peers: Arc<ServerConfig>,
    clients: Arc<ServerConfig>,
    pages: Arc<ServerConfig>,
    dials: Arc<ClientConfig>,
    own: Validity,
    public: Option<Validity>,
}

impl Tls {
    /// Reads what the settings name and checks that it is this node's; `None` where they name nothing.
    ///
    /// # Errors
    /// [`TlsError`] with the file and the cure.
    pub fn open(settings: &NodeSettings) -> Result<Option<Arc<Self>>, TlsError> {
        let files = match (&settings.ca, &settings.cert, &settings.key) {
            (None, None, None) => return Ok(None),
            (Some(ca), Some(cert), Some(key)) => Files {
                authorities: ca.clone(),
                own: (cert.clone(), key.clone()),
                public: settings
                    .listen_cert
                    .clone()
                    .zip(settings.listen_key.clone()),
            },
            _ => return Err(TlsError::Incomplete("--ca, --cert and --key")),
        };
        let (cluster, node_id) = (settings.cluster.clone(), settings.node_id);
        let clients_show = settings.require_client_certs;
        let in_use = InUse::read(&files, (&cluster, node_id), clients_show, None)?;
        Ok(in_use.map(|in_use| {
            Arc::new(Self {
                files,
                cluster,
                node_id,
                clients_show,
                in_use: RwLock::new(Arc::new(in_use)),
                complaints: Complaints::default(),
            })
        }))
    }

    fn in_use(&self) -> Arc<InUse> {
        self.in_use.read().clone()
    }

    /// Time until this node's certificate or its authority's expires.
    pub fn left(&self) -> Duration {
        self.in_use().own.left()
    }

    /// Time until the certificate that browsers see expires, if there is one.
    pub fn public_left(&self) -> Option<Duration> {
        self.in_use().public.as_ref().map(Validity::left)
    }

    /// Takes somebody's connection into TLS; `None` if that fails, which the log then tells.
    pub async fn greet(self: Arc<Self>, door: Door, connection: IncomingConnection) -> Option<IncomingConnection> {
        let (address, in_use) = (connection.address(), self.in_use());
        let config = match door {
            Door::Peers => &in_use.peers,
            Door::Clients => &in_use.clients,
            Door::Pages => &in_use.pages,
        };
        let handshake = TlsAcceptor::from(config.clone()).accept(connection);
        let why = match timeout(GREETS_WITHIN, handshake).await {
            Ok(Ok(stream)) => {
                let shown = stream.get_ref().1.peer_certificates();
                let shown = shown.and_then(|shown| shown.first());
                match shown
                    .map(|shown| Identity::of(shown, &self.cluster))
                    .transpose()
                {
                    Ok(identity) => {
                        let connection = IncomingConnection::new(stream).with_address(address);
                        return Some(connection.with_identity(identity.map(Arc::new)));
                    }
                    Err(why) => why,
                }
            }
            Ok(Err(error)) => told(&error),
            Err(_) => {
                metrics::observe_rejection("connection", "silent");
                return None;
            }
        };
        metrics::observe_rejection("connection", "tls");
        let address = address.map(client_prefix);
        if self
            .complaints
            .is_news(format!("{door:?} {address:?} {why}"))
        {
            tracing::warn!(?door, ?address, why, "a connection was refused");
        }
        None
    }

    /// Makes the channel to a node, which must show the certificate of that node.
    pub fn connect(self: &Arc<Self>, id: u64, endpoint: Endpoint) -> Channel {
        let name = node_name(&self.cluster, id).ok();
        self.dial(id.to_string(), name, endpoint)
    }

    /// Makes the channel to whichever node listens for clients there, as a client does.
    pub fn call(self: &Arc<Self>, endpoint: Endpoint) -> Channel {
        self.dial(endpoint.uri().to_string(), None, endpoint)
    }

    fn dial(
        self: &Arc<Self>,
        whom: String,
        name: Option<ServerName<'static>>,
        endpoint: Endpoint,
    ) -> Channel {
        let tls = self.clone();
        let dialler = Dialler::new(move || tls.in_use().dials.clone(), name);
        let tls = self.clone();
        endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: Uri| {
            let (tls, whom) = (tls.clone(), whom.clone());
            let dialled = dialler.clone().call(uri);
            async move {
                let dialled = dialled.await;
                if let Err(error) = &dialled
                    && let Some(Distrust(why)) = error.downcast_ref()
                    && tls.complaints.is_news(format!("{whom} {why}"))
                {
                    tracing::warn!(node = %whom, why, "a node is not trusted");
                }
                dialled
            }
        }))
    }

    /// Takes new certificates as they come, looking at the files now and then and when the process gets SIGHUP, and tells
    /// when they are about to expire. Connections that are open stay.
    pub async fn follow(self: Arc<Self>) {
        let mut hangups = signal(SignalKind::hangup()).ok();
        let (mut refused, mut reminded) = (None, None::<Instant>);
        loop {
            let in_use = self.in_use();
            if reminded.is_none_or(|at| at.elapsed() >= REMIND_EVERY) {
                if in_use.own.ends_soon() {
                    reminded = Some(Instant::now());
                    tracing::warn!(until = %in_use.own.until, file = %self.files.own.0.display(), "the certificate of this node expires soon: renew it (meridian certs node), and put the new one in its place");
                }
                if let (Some(public), Some((file, _))) = (&in_use.public, &self.files.public)
                    && public.ends_soon()
                {
                    reminded = Some(Instant::now());
                    tracing::warn!(until = %public.until, file = %file.display(), "the certificate that browsers see expires soon: put a new one in its place");
                }
            }
            let asked = async {
                match &mut hangups {
                    Some(hangups) => hangups.recv().await,
                    None => std::future::pending().await,
                }
            };
            let asked = tokio::select! {
                _ = asked => true,
                () = sleep(LOOK_EVERY) => false,
            };
            let tls = self.clone();
            let looked = spawn_blocking(move || tls.look()).await;
            match looked.unwrap_or_else(|e| Err(TlsError::Library(e.to_string()))) {
                Ok(true) => {
                    (refused, reminded) = (None, None);
                    let until = self.in_use().own.until;
                    tracing::info!(%until, "new certificates are in use");
                }
                Ok(false) => {
                    refused = None;
                    if asked {
                        tracing::info!("the certificates are the same as before");
                    }
                }
                Err(error) => {
                    let why = error.to_string();
                    if asked || refused.as_ref() != Some(&why) {
                        tracing::warn!(why, "new certificates do not fit; the former stay in use");
                    }
                    refused = Some(why);
                }
            }
        }
    }

    /// Whether there are others than before, which then are in use.
    fn look(&self) -> Result<bool, TlsError> {
        let (whose, former) = ((self.cluster.as_str(), self.node_id), self.in_use());
        let new = InUse::read(&self.files, whose, self.clients_show, Some(&former.files))?;
        let Some(new) = new else { return Ok(false) };
        *self.in_use.write() = Arc::new(new);
        Ok(true)
    }
}

impl InUse {
    /// `None` if the files are as before.
    fn read(
        paths: &Files<PathBuf>,
        whose: (&str, u64),
        clients_show: bool,
        before: Option<&Files<Pem>>,
    ) -> Result<Option<Self>, TlsError> {
        let files = paths.read()?;
        if before == Some(&files) {
            return Ok(None);
        }
        let (ca, (cert, key)) = (&files.authorities, &files.own);
        let (authorities, own) = (ca.authorities()?, cert.with_key(key)?);
        check_node(cert, &own, &authorities, whose)?;
        let listens =
            |shows, protocols: &[&str]| server(own.clone(), authorities.clone(), shows, protocols);
        let mut clients = listens(clients_show, &["h2", "http/1.1"])?;
        let mut public = None;
        if let Some((cert, key)) = &files.public {
            let shown = cert.with_key(key)?;
            show_public(&mut clients, own.clone(), shown, &authorities);
            public = Some(Validity::new(&cert.facts()?, &[]));
        }
        Ok(Some(Self {
            peers: listens(true, &["h2"])?,
            clients,
            pages: listens(false, &["http/1.1"])?,
            dials: client(Some(own.clone()), authorities.clone())?,
            own: Validity::new(&cert.facts()?, &ca.facts()?),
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
    /// Ends with the certificate, or with its authority if that is earlier.
    fn new(own: &[Facts], authorities: &[Facts]) -> Self {
        let Some(first) = own.first() else {
            let (from, until) = (Timestamp::MIN, Timestamp::MIN);
            return Self { from, until };
        };
        let signed = authorities.iter().filter(|a| a.subject == first.signed_by);
        let most = signed.map(|a| a.until).max().unwrap_or(Timestamp::MAX);
        Self {
            from: first.from,
            until: first.until.min(most),
        }
    }

    fn left(&self) -> Duration {
        let left = Timestamp::now().duration_until(self.until);
        left.try_into().unwrap_or_default()
    }

    /// Whether its last tenth has begun.
    fn ends_soon(&self) -> bool {
        let last_tenth = self.from.duration_until(self.until) / 10;
        Timestamp::now().duration_until(self.until) < last_tenth
    }
}

/// Keeps who is refused again and again from filling the log.
#[derive(Default)]
pub struct Complaints(Mutex<BTreeMap<String, Instant>>);

impl Complaints {
    /// Whether to tell it, which is so once a minute.
    pub fn is_news(&self, complaint: String) -> bool {
        let mut told = self.0.lock();
        told.retain(|_, at| at.elapsed() < COMPLAIN_EVERY);
        let news = told.len() < COMPLAINTS_MAX && !told.contains_key(&complaint);
        if news {
            told.insert(complaint, Instant::now());
        }
        news
    }
}
