//! TLS between real processes: nodes, the command line, and those who should not be let in.

mod support;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use meridian_proto::livechat::v1::StartChatRequest;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::peer::v1::peer_client::PeerClient;
use meridian_proto::peer::v1::{PingRequest, Route};
use meridian_tls::ca::CertificateAuthority;
use meridian_tls::config;
use meridian_tls::dial::Dialler;
use meridian_tls::files::Pem;
use meridian_tls::identity::node_name;
use meridian_tls::{ClientConfig, TlsAcceptor};
use rustix::process::{Pid, Signal, kill_process};
use support::real::node_binary;
use support::{err, meridian, out, world_file};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use tonic::Code;
use tonic::codegen::Service;
use tonic::transport::Endpoint;

/// Longest wait for a node to say something.
const PATIENCE: Duration = Duration::from_secs(30);

/// Certificates as `meridian certs` makes them.
struct Certs(tempfile::TempDir);

impl Certs {
    /// An authority, and certificates for so many nodes and for `ana`, who is an operator.
    async fn new(nodes: u64) -> Self {
        let certs = Self(tempfile::tempdir().unwrap());
        certs.make(&["init"]).await;
        for id in 1..=nodes {
            certs.make(&["node", &id.to_string()]).await;
        }
        certs.make(&["client", "ana", "--role", "operator"]).await;
        certs
    }

    /// A certificate of a node that has just expired.
    async fn expired(&self, id: u64) {
        let authority = CertificateAuthority::load(&self.file("ca.pem"), &self.file("ca.key")).unwrap();
        let issued = authority.issue_node(("meridian", id), &[], 0).unwrap();
        let (cert, _) = issued.write_files(self.0.path(), "expired", false).unwrap();
        let until = Pem::read(&cert).unwrap().certificate_infos().unwrap()[0].not_after;
        // It is valid to the end of this very second.
        let left =
            jiff::Timestamp::now().duration_until(until) + jiff::SignedDuration::from_secs(1);
        tokio::time::sleep(left.try_into().unwrap_or_default()).await;
    }

    async fn make(&self, what: &[&str]) {
        let dir = self.0.path().display().to_string();
        let made = meridian(&[&["certs"], what, &["--dir", &dir]].concat()).await;
        assert_eq!(made.status.code(), Some(0), "{}", err(&made));
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// What whoever shows a certificate of these dials with; trusts `ca`.
    fn client(&self, ca: &Path, own: Option<&str>) -> Arc<ClientConfig> {
        let own = own.map(|own| {
            let [cert, key] = ["pem", "key"].map(|end| self.file(&format!("{own}.{end}")));
            let key = Pem::read(&key).unwrap();
            Pem::read(&cert).unwrap().with_key(&key).unwrap()
        });
        config::client_config(own, Pem::read(ca).unwrap().root_store().unwrap()).unwrap()
    }

    /// Runs the command line as ana.
    async fn ask(&self, endpoints: &str, args: &[&str]) -> Output {
        let [ca, cert, key] =
            ["ca.pem", "ana.pem", "ana.key"].map(|f| self.file(f).display().to_string());
        let common = [
            "--endpoint",
            endpoints,
            "--ca",
            &ca,
            "--cert",
            &cert,
            "--key",
            &key,
        ];
        let patience: &[&str] = match args.contains(&"--timeout") {
            true => &[],
            false => &["--timeout", "30s"],
        };
        meridian(&[args, &common, patience].concat()).await
    }
}

/// A node whose log is read as it is written.
struct Node {
    child: Child,
    client: SocketAddr,
    peer: SocketAddr,
    log: watch::Receiver<String>,
    _data: tempfile::TempDir,
}

impl Node {
    fn start(id: u64, arguments: &[&str]) -> Self {
        let data = tempfile::tempdir().unwrap();
        let ports = meridian_cluster::free_ports(2).unwrap();
        let mut child = Command::new(node_binary())
            .args(["--node-id", &id.to_string(), "--region", "eu-west"])
            .args(["--listen", &ports[0].to_string()])
            .args(["--peer-listen", &ports[1].to_string()])
            .arg("--data")
            .arg(data.path())
            .args(arguments)
            .stdin(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let (write, log) = watch::channel(String::new());
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                write.send_modify(|log| *log += &format!("{line}\n"));
            }
        });
        Self {
            child,
            client: ports[0],
            peer: ports[1],
            log,
            _data: data,
        }
    }

    /// With its certificate, and clients who must show theirs.
    fn secured(id: u64, certs: &Certs) -> Self {
        Self::certified(id, certs, &["--require-client-certs"])
    }

    /// With its certificate, and more arguments.
    fn certified(id: u64, certs: &Certs, more: &[&str]) -> Self {
        let [ca, cert, key] = [
            "ca.pem".to_owned(),
            format!("node-{id}.pem"),
            format!("node-{id}.key"),
        ]
        .map(|file| certs.file(&file).display().to_string());
        let files = ["--ca", &ca, "--cert", &cert, "--key", &key];
        Self::start(id, &[&files[..], more].concat())
    }

    /// Waits until it has said a line with all of this, after so many bytes of its log; gives how long that is then.
    async fn says(&self, after: usize, words: &[&str]) -> usize {
        let mut log = self.log.clone();
        let said = |log: &String| {
            let mut lines = log[after..].lines();
            lines.any(|line| words.iter().all(|word| line.contains(word)))
        };
        let said = timeout(PATIENCE, log.wait_for(said)).await;
        let length = said.ok().and_then(Result::ok).map(|log| log.len());
        length.unwrap_or_else(|| panic!("{words:?} is not in:\n{}", *self.log.borrow()))
    }

    /// Puts a file in the place of another and has it look at once.
    async fn reload(&self, (from, to): (&Path, &Path), words: &[&str]) {
        let before = self.log.borrow().len();
        replace(from, to);
        self.hang_up();
        self.says(before, words).await;
    }

    fn hang_up(&self) {
        let pid = Pid::from_raw(self.child.id().unwrap() as i32).unwrap();
        kill_process(pid, Signal::HUP).unwrap();
    }

    fn url(&self) -> String {
        format!("https://{}", self.client)
    }

    /// What it answers to who says they are a node.
    async fn ping(&self, from: u64, config: Arc<ClientConfig>) -> Result<(), tonic::Status> {
        let name = node_name("meridian", 1).unwrap();
        let endpoint = Endpoint::from_shared(format!("https://{}", self.peer)).unwrap();
        let dialler = Dialler::new(move || config.clone(), Some(name));
        let channel = endpoint.connect_with_connector_lazy(dialler);
        let route = Some(Route {
            group: 1,
            from,
            to: 1,
        });
        let mut request = tonic::Request::new(PingRequest { route });
        request
            .metadata_mut()
            .insert("meridian-cluster", "meridian".parse().unwrap());
        PeerClient::new(channel).ping(request).await.map(drop)
    }
}

/// Three nodes, a chat that finds its agent, and then every certificate and the authority replaced while chats come in.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_over_tls_routes_chats_while_all_certificates_are_replaced() {
    let certs = Certs::new(3).await;
    let nodes: Vec<Node> = (1..=3).map(|id| Node::secured(id, &certs)).collect();
    let urls: Vec<String> = nodes.iter().map(Node::url).collect();
    let urls = urls.join(",");
    let mut init = vec!["cluster".to_owned(), "init".to_owned()];
    for (i, node) in nodes.iter().enumerate() {
        init.extend([
            "--member".to_owned(),
            format!("{}=eu-west@{}", i + 1, node.peer),
        ]);
    }
    let init: Vec<&str> = init.iter().map(String::as_str).collect();
    let formed = certs.ask(&nodes[0].url(), &init).await;
    assert_eq!(formed.status.code(), Some(0), "{}", err(&formed));
    let applied = certs.ask(&urls, &["apply", "-f", &world_file()]).await;
    assert_eq!(applied.status.code(), Some(0), "{}", err(&applied));

    let [ca, cert, key] = ["ca.pem", "ana.pem", "ana.key"].map(|f| certs.file(f));
    let mut agent = Command::new(env!("CARGO_BIN_EXE_meridian"));
    agent.args([
        "agent",
        "work",
        "--agent",
        "bruno",
        "--auto",
        "--endpoint",
        &urls,
    ]);
    agent
        .arg("--ca")
        .arg(&ca)
        .arg("--cert")
        .arg(&cert)
        .arg("--key")
        .arg(&key);
    let _agent = agent
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let start = [
        "chats",
        "start",
        "--queue",
        "support",
        "--language",
        "pt-BR",
        "-q",
    ];
    let started = certs.ask(&urls, &start).await;
    assert_eq!(started.status.code(), Some(0), "{}", err(&started));
    let id = out(&started).trim().to_owned();
    let talks = async {
        loop {
            let told = certs
                .ask(&urls, &["chats", "explain", &id, "--fresh", "-o", "json"])
                .await;
            if out(&told).contains("\"accepted\"") {
                return;
            }
        }
    };
    timeout(PATIENCE, talks).await.expect("bruno takes it");

    // A new authority, which signs new certificates. What trusts both is in use before any of them is.
    let new = Certs::new(3).await;
    let read = |certs: &Certs| std::fs::read_to_string(certs.file("ca.pem")).unwrap();
    let both = certs.file("both.pem");
    std::fs::write(&both, read(&certs) + &read(&new)).unwrap();
    let trust = certs.client(&both, Some("ana"));
    let visitors = nodes.iter().map(|node| Visitor::new(node.url(), &trust));
    let mut visitors: Vec<Visitor> = visitors.collect();
    let (ca, taken) = (certs.file("ca.pem"), ["new certificates are in use"]);
    // A node may look before it gets its signal, so what it says counts from before the file was changed.
    let trusts = async |from: &Path| {
        let before: Vec<usize> = nodes.iter().map(|node| node.log.borrow().len()).collect();
        replace(from, &ca);
        for (node, before) in nodes.iter().zip(before) {
            node.hang_up();
            node.says(before, &taken).await;
        }
    };
    trusts(&both).await;
    for (i, node) in nodes.iter().enumerate() {
        let [cert, key] = ["pem", "key"].map(|end| format!("node-{}.{end}", i + 1));
        let pair = |file: &str| (new.file(file), certs.file(file));
        // Half of a pair is not taken.
        let (from, to) = pair(&key);
        node.reload(
            (&from, &to),
            &["WARN", "new certificates are invalid", &key, "is not the key"],
        )
        .await;
        let (from, to) = pair(&cert);
        node.reload((&from, &to), &taken).await;
        for visitor in &mut visitors {
            visitor.goes_on().await;
        }
    }
    drop(visitors);

    // The former authority is given up, and nobody needs it any more.
    trusts(&new.file("ca.pem")).await;
    let status = new.ask(&urls, &["cluster", "status"]).await;
    assert_eq!(
        status.status.code(),
        Some(0),
        "{}{}",
        out(&status),
        err(&status)
    );
    let former = certs.ask(&urls, &["config", "show"]).await;
    assert_eq!(former.status.code(), Some(3), "{}", out(&former));
    nodes[0]
        .says(0, &["door=Clients", "not signed by a trusted CA"])
        .await;
}

/// Puts a copy of a file in the place of another, whole.
fn replace(from: &Path, to: &Path) {
    let aside = to.with_extension("new");
    std::fs::copy(from, &aside).unwrap();
    std::fs::rename(aside, to).unwrap();
}

/// Starts chats one after another, on a connection that stays and on new ones; each must be taken in.
struct Visitor {
    calls: watch::Receiver<usize>,
    _visits: AbortOnDropHandle<()>,
}

impl Visitor {
    fn new(uri: String, trust: &Arc<ClientConfig>) -> Self {
        let (count, calls) = watch::channel(0);
        let visits = tokio::spawn(visit(uri, trust.clone(), count));
        Self {
            calls,
            _visits: AbortOnDropHandle::new(visits),
        }
    }

    /// Waits until some more calls have been answered, a connection of their own included.
    async fn goes_on(&mut self) {
        let before = *self.calls.borrow();
        let more = self.calls.wait_for(|calls| *calls >= before + 4);
        let more = timeout(PATIENCE, more).await.expect("calls are answered");
        more.expect("no call is lost");
    }
}

async fn visit(uri: String, trust: Arc<ClientConfig>, count: watch::Sender<usize>) {
    let connect = || {
        let trust = trust.clone();
        let endpoint = Endpoint::from_shared(uri.clone()).unwrap();
        endpoint.connect_with_connector_lazy(Dialler::new(move || trust.clone(), None))
    };
    let stays = connect();
    for call in 0.. {
        let channel = if call % 2 == 0 {
            stays.clone()
        } else {
            connect()
        };
        let ask = StartChatRequest {
            request_id: format!("{uri}-{call}"),
            queue_id: "support".to_owned(),
            languages: vec!["pt-BR".to_owned()],
            visitor_id: format!("{uri}-{call}"),
            ..Default::default()
        };
        let told = VisitorServiceClient::new(channel).start_chat(ask).await;
        told.unwrap_or_else(|status| panic!("call {call} to {uri}: {status:?}"));
        count.send_replace(call + 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_are_refused_and_the_log_tells_why() {
    let (certs, foreign) = (Certs::new(3).await, Certs::new(2).await);
    let node = Node::secured(1, &certs);
    node.says(0, &["node started"]).await;
    let ca = certs.file("ca.pem");

    assert_eq!(
        node.ping(2, certs.client(&ca, Some("node-2")))
            .await
            .map_err(|s| s.to_string()),
        Ok(())
    );
    let refused = node
        .ping(2, certs.client(&ca, Some("node-3")))
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");
    let why = "the certificate belongs to node 3, but the caller claims to be node 2";
    assert_eq!(refused.message(), why);
    node.says(0, &["WARN", why]).await;
    let refused = node
        .ping(2, certs.client(&ca, Some("ana")))
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");
    node.says(0, &["WARN", "the certificate belongs to operator ana"])
        .await;

    assert!(
        node.ping(2, foreign.client(&ca, Some("node-2")))
            .await
            .is_err()
    );
    node.says(0, &["WARN", "door=Peers", "not signed by a trusted CA"])
        .await;
    assert!(node.ping(2, certs.client(&ca, None)).await.is_err());
    node.says(0, &["WARN", "door=Peers", "it presented no certificate"])
        .await;

    certs.expired(2).await;
    assert!(
        node.ping(2, certs.client(&ca, Some("expired")))
            .await
            .is_err()
    );
    node.says(0, &["WARN", "door=Peers", "its certificate has expired on"])
        .await;

    // curl gets in as well, by either version of HTTP, and says who calls by a certificate.
    let status = format!(
        "https://localhost:{}/livechat.v1.AdminService/ClusterStatus",
        node.client.port()
    );
    let [cert, key] = ["ana.pem", "ana.key"].map(|file| certs.file(file));
    for version in ["--http1.1", "--http2"] {
        let mut curl = Command::new("curl");
        curl.args([
            version,
            "-sSf",
            "--max-time",
            "30",
            "-H",
            "content-type: application/json",
            "-d",
            "{}",
        ]);
        curl.arg("--cacert")
            .arg(&ca)
            .arg("--cert")
            .arg(&cert)
            .arg("--key")
            .arg(&key);
        let told = curl.arg(&status).output().await.unwrap();
        assert!(told.status.success(), "{}", err(&told));
        assert!(out(&told).contains(r#""nodeId":"1""#), "{}", out(&told));
    }

    // Without TLS nobody gets anywhere, and both sides are told.
    let plain = format!("http://{}", node.client);
    let refused = meridian(&["config", "show", "--endpoint", &plain]).await;
    assert_eq!(refused.status.code(), Some(3), "{}", out(&refused));
    assert!(err(&refused).contains("https://"), "{}", err(&refused));
    node.says(0, &["WARN", "door=Clients", "it does not speak TLS"])
        .await;

    // Whoever answers in the place of another node is not believed.
    let other = Node::secured(3, &certs);
    other.says(0, &["node started"]).await;
    let members = [
        format!("1=eu@{}", node.peer),
        format!("2=eu@{}", other.peer),
    ];
    let init = [
        "cluster",
        "init",
        "--member",
        &members[0],
        "--member",
        &members[1],
    ];
    let formed = certs
        .ask(&node.url(), &[&init[..], &["--timeout", "2s"]].concat())
        .await;
    assert_ne!(formed.status.code(), Some(2), "{}", err(&formed));
    let words = [
        "WARN",
        "a node is not trusted",
        "node=2",
        "node-3.meridian.meridian",
    ];
    node.says(0, &words).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_tells_the_cure_for_each_certificate() {
    let (certs, foreign) = (Certs::new(1).await, Certs::new(1).await);
    let node = Node::secured(1, &certs);
    node.says(0, &["node started"]).await;
    let (ca, other) = (certs.file("ca.pem"), foreign.file("ca.pem"));
    let (ca, other) = (ca.display().to_string(), other.display().to_string());
    let url = node.url();
    let status = async |more: &[&str], url: &str| {
        let asked = meridian(&[&["config", "show", "--endpoint", url], more].concat()).await;
        assert_eq!(asked.status.code(), Some(3), "{}", out(&asked));
        err(&asked)
    };
    let told = status(&["--ca", &other], &url).await;
    assert!(
        told.contains("--ca must name the one that signed it"),
        "{told}"
    );
    let told = status(&["--ca", &ca, "--server-name", "chat.example.com"], &url).await;
    assert!(told.contains("localhost"), "{told}");
    assert!(
        told.contains("not for chat.example.com: give one of those names with --server-name"),
        "{told}"
    );
    // The node wants to know who asks.
    let told = status(&["--ca", &ca], &url).await;
    let reason = "error: cannot reach the cluster: the node requires a client certificate: \
                  give one with --cert and --key\n";
    assert!(told.starts_with(reason), "{told}");
    assert!(!told.contains("name nodes with --endpoint"), "{told}");
    let looked = meridian(&["doctor", "--ca", &ca, "--endpoint", &url]).await;
    let told = err(&looked);
    assert!(told.contains("--cert and --key"), "{told}");

    certs.expired(1).await;
    let [file, key] = ["expired.pem", "expired.key"].map(|f| Pem::read(&certs.file(f)).unwrap());
    let roots = Pem::read(&certs.file("ca.pem"))
        .unwrap()
        .root_store()
        .unwrap();
    let config = config::server_config(file.with_key(&key).unwrap(), roots, false, &["h2"]).unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let late = format!("https://{}", listener.local_addr().unwrap());
    let serving = tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        TlsAcceptor::from(config).accept(stream).await.map(drop)
    });
    let told = status(&["--ca", &ca], &late).await;
    assert!(told.contains("its certificate has expired on 20"), "{told}");
    assert!(serving.await.unwrap().is_err());

    // Nor does a node start with such a one, or with another's.
    let dir = certs.0.path().display();
    for (stem, words) in [
        (
            "expired",
            ["expired.pem: the certificate has expired", "renew it"],
        ),
        (
            "ana",
            [
                "ana.pem: is the certificate of operator ana, not of node 1",
                "meridian certs node 1",
            ],
        ),
    ] {
        let (cert, key) = (format!("{dir}/{stem}.pem"), format!("{dir}/{stem}.key"));
        let mut refused = Node::start(1, &["--ca", &ca, "--cert", &cert, "--key", &key]);
        assert!(!refused.child.wait().await.unwrap().success());
        refused.says(0, &words).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_tls_nothing_leaves_this_machine() {
    for flag in ["--listen", "--peer-listen", "--metrics-listen"] {
        let data = tempfile::tempdir().unwrap();
        let mut node = std::process::Command::new(node_binary());
        node.args(["--node-id", "7", flag, "0.0.0.0:0"])
            .arg("--data")
            .arg(data.path());
        let refused = support::run(node).await;
        assert_eq!(refused.status.code(), Some(1));
        let told = err(&refused);
        for word in [flag, "--cert, --key and --ca", "meridian certs node 7"] {
            assert!(told.contains(word), "{told}");
        }
        assert_eq!(std::fs::read_dir(data.path()).unwrap().count(), 0);
    }

    let node = Node::start(1, &[]);
    node.says(0, &["WARN", "there is no TLS"]).await;
    let url = format!("http://{}", node.client);
    let init = ["cluster", "init", "--endpoint", &url, "--member"];
    let abroad = meridian(&[&init[..], &["1=eu@10.0.0.1:7101"]].concat()).await;
    assert_eq!(abroad.status.code(), Some(4), "{}", err(&abroad));
    assert!(
        err(&abroad).contains("members[0].peer_address"),
        "{}",
        err(&abroad)
    );
    assert!(err(&abroad).contains("meridian certs"), "{}", err(&abroad));
}

/// Ports on which a process lets others in.
fn listeners(pid: u32) -> BTreeSet<u16> {
    let files = std::fs::read_dir(format!("/proc/{pid}/fd")).unwrap();
    let files = files.filter_map(|file| std::fs::read_link(file.ok()?.path()).ok());
    let own: BTreeSet<String> = files.map(|file| file.display().to_string()).collect();
    let table = |name| std::fs::read_to_string(format!("/proc/{pid}/net/{name}")).unwrap();
    let port = |line: &str| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let listens = columns.get(3) == Some(&"0A");
        let socket = format!("socket:[{}]", columns.get(9)?);
        let (_, port) = columns[1].rsplit_once(':')?;
        (listens && own.contains(&socket)).then(|| u16::from_str_radix(port, 16).unwrap())
    };
    let (old, new) = (table("tcp"), table("tcp6"));
    old.lines().chain(new.lines()).filter_map(port).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn wherever_a_node_listens_it_speaks_tls_alone() {
    let certs = Certs::new(1).await;
    let [ca, cert, key] =
        ["ca.pem", "node-1.pem", "node-1.key"].map(|file| certs.file(file).display().to_string());
    let files = ["--ca", &ca, "--cert", &cert, "--key", &key];
    let node = Node::start(
        1,
        &[&files[..], &["--metrics-listen", "127.0.0.1:0"]].concat(),
    );
    node.says(0, &["node started"]).await;
    let mut ports = listeners(node.child.id().unwrap());
    assert_eq!(ports.len(), 3, "{ports:?}");
    for port in &ports {
        let mut stream = TcpStream::connect(("127.0.0.1", *port)).await.unwrap();
        let question = b"GET /metrics HTTP/1.1\r\nhost: a\r\n\r\n";
        stream.write_all(question).await.unwrap();
        let mut answer = Vec::new();
        // It may also hang up before everything is read.
        let _ = timeout(PATIENCE, stream.read_to_end(&mut answer))
            .await
            .unwrap();
        // At most an alert of TLS (RFC 8446, 5.1): 21.
        assert!(
            matches!(answer.first(), None | Some(21)),
            "{port}: {answer:?}"
        );
    }
    assert!(ports.remove(&node.client.port()) && ports.remove(&node.peer.port()));

    // Who reads metrics learns when the certificate must be renewed.
    let mut config = (*certs.client(&certs.file("ca.pem"), None)).clone();
    config.alpn_protocols = vec![b"http/1.1".into()];
    let config = Arc::new(config);
    let metrics = format!("https://localhost:{}", ports.first().unwrap());
    let mut dialler = Dialler::new(move || config.clone(), None);
    let stream = Service::call(&mut dialler, metrics.parse().unwrap()).await;
    let mut stream = stream.unwrap().into_inner();
    let question = b"GET /metrics HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    stream.write_all(question).await.unwrap();
    let mut page = String::new();
    let _ = timeout(PATIENCE, stream.read_to_string(&mut page))
        .await
        .unwrap();
    let mut lines = page.lines();
    let left = lines.find_map(|line| line.strip_prefix("meridian_certificate_left_seconds{"));
    let left: f64 = left
        .and_then(|l| l.rsplit_once(' '))
        .expect(&page)
        .1
        .parse()
        .unwrap();
    let days = left / 86_400.0;
    assert!((364.0..=366.0).contains(&days), "{days} days");

    // So does the command line, by the certificates that it has for calls.
    let member = format!("1=eu-west@{}", node.peer);
    let init = ["cluster", "init", "--member", &member];
    let formed = certs.ask(&node.url(), &init).await;
    assert_eq!(formed.status.code(), Some(0), "{}", err(&formed));
    let bundle = certs.file("bundle.tar.gz").display().to_string();
    let gather = [
        "support-bundle",
        &bundle,
        "--metrics",
        &metrics,
        "-o",
        "json",
    ];
    let gathered = certs.ask(&node.url(), &gather).await;
    assert_eq!(gathered.status.code(), Some(0), "{}", err(&gathered));
    let gathered = out(&gathered);
    assert!(!gathered.contains("metrics-1.txt"), "missing: {gathered}");
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_are_kept_from_others_and_from_being_overwritten() {
    use std::os::unix::fs::PermissionsExt as _;
    let certs = Certs::new(1).await;
    for file in ["ca.key", "node-1.key", "ana.key"] {
        let mode = std::fs::metadata(certs.file(file))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o600, "{file}");
    }
    let dir = certs.0.path().display().to_string();
    let before = std::fs::read(certs.file("ca.pem")).unwrap();
    let again = meridian(&["certs", "init", "--dir", &dir]).await;
    assert_eq!(again.status.code(), Some(1));
    assert!(
        err(&again).contains("ca.pem: already exists"),
        "{}",
        err(&again)
    );
    assert_eq!(std::fs::read(certs.file("ca.pem")).unwrap(), before);
    certs
        .make(&[
            "node",
            "1",
            "--address",
            "chat.example.com",
            "--address",
            "10.0.0.1",
            "--force",
        ])
        .await;

    let files =
        ["ca.pem", "node-1.pem", "ana.pem"].map(|file| certs.file(file).display().to_string());
    let show = [
        "certs", "show", &files[0], &files[1], &files[2], "-o", "json",
    ];
    let shown: serde_json::Value = serde_json::from_str(&out(&meridian(&show).await)).unwrap();
    assert_eq!(
        (&shown[0]["authority"], &shown[1]["authority"]),
        (&true.into(), &false.into())
    );
    assert_eq!(shown[1]["signed_by"], shown[0]["subject"]);
    let names = shown[1]["names"].to_string();
    for name in ["node-1.meridian.meridian", "chat.example.com", "10.0.0.1"] {
        assert!(names.contains(name), "{names}");
    }
    assert_eq!(
        shown[2]["names"],
        serde_json::json!(["meridian://meridian/operator/ana"])
    );

    let refused = meridian(&["certs", "node", "1", "--address", "http://a", "--dir", &dir]).await;
    assert_eq!(refused.status.code(), Some(2), "{}", err(&refused));
    assert!(
        err(&refused).contains("address 'http://a'"),
        "{}",
        err(&refused)
    );
    let key = certs.file("ana.key").display().to_string();
    let refused = meridian(&["certs", "show", &key]).await;
    assert!(
        err(&refused).contains("holds a private key"),
        "{}",
        err(&refused)
    );
}

/// The answer's status that curl gets for the description of the API, or curl's own error.
async fn browse(host: &str, node: &Node, ca: &Path) -> Result<String, String> {
    let port = node.client.port();
    let asked = Command::new("curl")
        .args(["-sS", "-o", "/dev/null", "-w", "%{http_code}"])
        .arg("--cacert")
        .arg(ca)
        .args(["--resolve", &format!("{host}:{port}:127.0.0.1")])
        .arg(format!("https://{host}:{port}/openapi.json"))
        .output();
    let asked = asked.await.expect("curl");
    match asked.status.success() {
        true => Ok(out(&asked)),
        false => Err(err(&asked)),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn browsers_see_a_public_certificate_and_the_cluster_its_own() {
    let (certs, public) = (Certs::new(2).await, Certs::new(0).await);
    let host = "chat.example.com";
    let renew = async || {
        public
            .make(&["node", "9", "--address", host, "--force"])
            .await
    };
    renew().await;
    let [cert, key] = ["node-9.pem", "node-9.key"].map(|f| public.file(f).display().to_string());
    let shown = ["--listen-cert", &cert, "--listen-key", &key];
    let node = Node::certified(1, &certs, &shown);
    node.says(0, &["node started"]).await;

    let (trusted, cluster) = (public.file("ca.pem"), certs.file("ca.pem"));
    assert_eq!(browse(host, &node, &trusted).await.as_deref(), Ok("200"));
    let refused = browse(host, &node, &cluster).await.unwrap_err();
    assert!(refused.contains("certificate"), "{refused}");
    // Of a host that it is not for, there is the cluster's.
    let own = "node-1.meridian.meridian";
    assert_eq!(browse(own, &node, &cluster).await.as_deref(), Ok("200"));

    // The public certificate is for localhost as well, and whoever trusts the cluster's authority does not see it.
    let url = format!("https://localhost:{}", node.client.port());
    let member = format!("1=eu-west@{}", node.peer);
    let formed = certs
        .ask(&url, &["cluster", "init", "--member", &member])
        .await;
    assert_eq!(formed.status.code(), Some(0), "{}", err(&formed));
    let invited = certs.ask(&url, &["cluster", "invite", "2", "-q"]).await;
    assert_eq!(invited.status.code(), Some(0), "{}", err(&invited));
    let (token, join) = (out(&invited), format!("localhost:{}", node.client.port()));
    let invitation = ["--join", &join, "--join-token", token.trim()];
    let second = Node::certified(2, &certs, &invitation);
    second.says(0, &["join request accepted"]).await;

    let before = node.log.borrow().len();
    renew().await;
    node.hang_up();
    node.says(before, &["new certificates are in use"]).await;
    assert_eq!(browse(host, &node, &trusted).await.as_deref(), Ok("200"));
}
