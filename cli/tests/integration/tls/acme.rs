//! Tests ACME against pebble, the test CA of Let's Encrypt, which validates for real.
//!
//! Node N listens on 127.0.0.N, and pebble's DNS server decides which node a name reaches.

use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;
use tokio::process::Child;

use super::*;

const SHARED: &str = "chat.example.com";
const NINETY_DAYS: u64 = 90 * 86_400;
const ISSUED: &str = "a new public certificate is in use";
const FAILED: &str = "a public certificate could not be obtained";

/// A public CA, its DNS server, and the certificates of a cluster.
struct AcmeWorld {
    certs: Certs,
    /// The CA that signs pebble's own server certificate, and pebble's files.
    files: Certs,
    /// The port that stands for 443 on every node.
    https_port: u16,
    directory: SocketAddr,
    management: SocketAddr,
    dns: SocketAddr,
    dns_management: SocketAddr,
    _dns_server: Child,
    pebble: Option<Child>,
}

fn host_of(id: u8) -> String {
    format!("node-{id}.{SHARED}")
}

fn spawn_quietly(command: &mut Command) -> Child {
    let command = command.stdout(Stdio::null()).kill_on_drop(true);

    command
        .spawn()
        .expect("pebble is missing: run `make test-release ARGS=acme`")
}

/// Runs curl and returns its output, or its error.
async fn run_curl(ca: &Path, arguments: &[&str]) -> Result<String, String> {
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--fail", "--cacert"]).arg(ca);
    let result = curl.args(arguments).output().await.unwrap();

    if !result.status.success() {
        return Err(err(&result));
    }
    Ok(out(&result))
}

impl AcmeWorld {
    async fn new(nodes: u64) -> Self {
        let ports = meridian_local_cluster::free_ports(5).unwrap();
        let mut dns = Command::new("pebble-challtestsrv");
        dns.args(["-http01=", "-https01=", "-tlsalpn01=", "-defaultIPv6="])
            .arg(format!("-dns01={}", ports[3]))
            .arg(format!("-management={}", ports[4]));

        let world = Self {
            certs: Certs::new(nodes).await,
            files: Certs::new(1).await,
            https_port: ports[0].port(),
            directory: ports[1],
            management: ports[2],
            dns: ports[3],
            dns_management: ports[4],
            _dns_server: spawn_quietly(&mut dns),
            pebble: None,
        };
        for id in 1..=nodes as u8 {
            world.point_host(&host_of(id), id).await;
        }
        world
    }

    /// Calls a server that may still be starting.
    async fn call_server(&self, arguments: &[&str]) -> String {
        let patience = ["--retry", "5", "--retry-connrefused"];
        let ca = self.files.path("ca.pem");

        run_curl(&ca, &[&patience[..], arguments].concat())
            .await
            .unwrap()
    }

    /// Makes `host` resolve to node `id` only.
    async fn point_host(&self, host: &str, id: u8) {
        let record = json!({"host": host, "addresses": [format!("127.0.0.{id}")]}).to_string();

        for action in ["clear-a", "add-a"] {
            let url = format!("http://{}/{action}", self.dns_management);
            self.call_server(&["--data", &record, &url]).await;
        }
    }

    /// Starts a CA with a new root and no accounts. Its certificates last `seconds`.
    async fn start_ca(&mut self, seconds: u64) {
        let config = json!({"pebble": {
            "listenAddress": self.directory,
            "managementListenAddress": self.management,
            "certificate": self.files.path("node-1.pem"),
            "privateKey": self.files.path("node-1.key"),
            "tlsPort": self.https_port,
            "certificateValidityPeriod": seconds,
        }});
        let path = self.files.path("pebble.json");
        std::fs::write(&path, config.to_string()).unwrap();

        let mut pebble = Command::new("pebble");
        pebble
            .args(["-strict", "-dnsserver", &self.dns.to_string(), "-config"])
            .arg(path)
            .env("PEBBLE_VA_NOSLEEP", "1")
            .env("PEBBLE_WFE_NONCEREJECT", "0")
            .env("PEBBLE_AUTHZREUSE", "0");
        self.pebble = Some(spawn_quietly(&mut pebble));

        let url = format!("https://{}/roots/0", self.management);
        let root = self.call_server(&[&url]).await;
        std::fs::write(self.files.path("root.pem"), root).unwrap();
    }

    async fn stop_ca(&mut self) {
        self.pebble.take().unwrap().kill().await.unwrap();
    }

    fn start_node(&self, id: u8, more: &[&str]) -> TlsTestNode {
        self.start_node_in(tempfile::tempdir().unwrap(), id, more)
    }

    fn start_node_in(&self, data: tempfile::TempDir, id: u8, more: &[&str]) -> TlsTestNode {
        let client = SocketAddr::from((Ipv4Addr::new(127, 0, 0, id), self.https_port));
        let peer = meridian_local_cluster::free_ports(1).unwrap()[0];

        let mut node = std::process::Command::new(node_binary());
        node.args(["--acme", "--acme-email", "ops@example.com"])
            .arg(format!("--acme-directory=https://{}/dir", self.directory))
            .arg(format!("--node-url=https://{}", host_of(id)))
            .args(more)
            .env("MERIDIAN_CA", self.certs.path("ca.pem"))
            .env("MERIDIAN_CERT", self.certs.path(&format!("node-{id}.pem")))
            .env("MERIDIAN_KEY", self.certs.path(&format!("node-{id}.key")))
            .env("SSL_CERT_FILE", self.files.path("ca.pem"));
        TlsTestNode::spawn(node, id.into(), (client, peer), data)
    }

    async fn initialize(&self, nodes: &[&TlsTestNode]) {
        let members = nodes.iter().zip(1..);
        let members: Vec<_> = members
            .map(|(node, id)| format!("--member={id}=eu-west@{}", node.peer))
            .collect();
        let mut init = vec!["cluster", "init"];
        init.extend(members.iter().map(String::as_str));

        let formed = self.certs.run_cli(&nodes[0].url(), &init).await;
        assert_eq!(formed.status.code(), Some(0), "{}", err(&formed));
    }

    /// Visits `host` at `node` like a browser that trusts only the CA's root. Returns the serial
    /// number of the certificate.
    async fn visit(&self, host: &str, node: &TlsTestNode) -> Result<String, String> {
        let route = format!("::{}", node.client);
        let url = format!("https://{host}/openapi.json");
        let arguments = [
            "--connect-to",
            &route,
            "-o",
            "/dev/null",
            "-w",
            "%{certs}",
            &url,
        ];
        let chain = run_curl(&self.files.path("root.pem"), &arguments).await?;

        let serial = chain.lines().find(|line| line.starts_with("Serial Number"));
        Ok(serial.expect("a serial number").to_owned())
    }

    async fn run_doctor(&self, node: &TlsTestNode) -> String {
        out(&self.certs.run_cli(&node.url(), &["doctor"]).await)
    }

    /// Returns the seconds that the expiry metric reports for the public certificate.
    async fn read_expiry_metric(&self, address: &str) -> f64 {
        let url = format!("https://{address}/metrics");
        let metrics = run_curl(&self.certs.path("ca.pem"), &[&url]).await.unwrap();

        let mut lines = metrics.lines();
        let line = lines.find(|line| line.contains(r#"certificate="public""#));
        line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
    }
}

/// Kills a node and returns its data directory.
fn kill_node(node: TlsTestNode) -> tempfile::TempDir {
    drop(node.real);
    node.data
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-release ARGS=acme"]
async fn manual_a_node_without_a_cluster_obtains_certificates_and_keeps_them() {
    let mut world = AcmeWorld::new(1).await;
    world.point_host(SHARED, 1).await;
    let metrics = meridian_local_cluster::free_ports(1).unwrap()[0].to_string();
    let shared_url = format!("https://{SHARED}");
    let flags = ["--public-url", &shared_url, "--metrics-listen", &metrics];

    let node = world.start_node(1, &flags);
    node.wait_for_log(0, &[FAILED, "cannot be reached"]).await;
    assert_eq!(world.read_expiry_metric(&metrics).await, 0.0);

    world.start_ca(NINETY_DAYS).await;
    node.wait_for_log(0, &[ISSUED, &format!("\"{SHARED}")])
        .await;
    let own = world.visit(&host_of(1), &node).await.unwrap();
    let shared = world.visit(SHARED, &node).await.unwrap();
    assert!(world.read_expiry_metric(&metrics).await > 89.0 * 86_400.0);

    let mut folders = node.data.path().join("acme").read_dir().unwrap();
    let folder = folders.next().unwrap().unwrap().path();
    for file in folder.read_dir().unwrap() {
        let mode = file.unwrap().metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0);
    }

    world.stop_ca().await;
    let node = world.start_node_in(kill_node(node), 1, &flags);
    node.wait_for_log(0, &["node started"]).await;
    assert_eq!(world.visit(&host_of(1), &node).await, Ok(own));
    assert_eq!(world.visit(SHARED, &node).await, Ok(shared));

    world.initialize(&[&node]).await;
    let report = world.run_doctor(&node).await;
    assert!(!report.contains("certificate"), "{report}");
    assert!(!node.read_log().contains("requesting a public"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-release ARGS=acme"]
async fn manual_one_node_answers_the_simultaneous_challenges_of_the_others() {
    let mut world = AcmeWorld::new(4).await;
    world.point_host(SHARED, 3).await;
    world.start_ca(NINETY_DAYS).await;
    let shared_url = format!("--public-url=https://{SHARED}");
    let shared = format!("\"{SHARED}");

    // Before the cluster exists, node 3 knows nothing of the other nodes' challenges.
    let [first, second, third] = [1, 2, 3].map(|id| world.start_node(id, &[&shared_url]));
    for node in [&first, &second] {
        node.wait_for_log(0, &[FAILED, &shared]).await;
    }
    world.visit(&host_of(1), &first).await.unwrap();
    world.visit(SHARED, &first).await.unwrap_err();

    world.initialize(&[&first, &second, &third]).await;
    for node in [&first, &second, &third] {
        node.wait_for_log(0, &[ISSUED, &shared]).await;
        world.visit(SHARED, node).await.unwrap();
    }
    for owner in ["for_node=1", "for_node=2"] {
        third.wait_for_log(0, &["ACME challenge", owner]).await;
    }

    // A node that joins asks only once the cluster knows it.
    let invite = ["cluster", "join-token", "4", "-q"];
    let token = out(&world.certs.run_cli(&first.url(), &invite).await);
    let join = format!("--join={}", first.client);
    let fourth = world.start_node(4, &[&shared_url, &join, "--join-token", token.trim()]);
    fourth.wait_for_log(0, &[ISSUED, &shared]).await;
    world.visit(SHARED, &fourth).await.unwrap();
    assert!(!fourth.read_log().contains(FAILED));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-release ARGS=acme"]
async fn manual_renews_before_the_expiry_even_if_the_ca_lost_the_account() {
    let mut world = AcmeWorld::new(1).await;
    world.start_ca(15).await;
    let node = world.start_node(1, &[]);

    let issued = node.wait_for_log(0, &[ISSUED]).await;
    let first = world.visit(&host_of(1), &node).await.unwrap();
    let renewed = node.wait_for_log(issued, &[ISSUED]).await;
    assert_ne!(world.visit(&host_of(1), &node).await.unwrap(), first);

    world.stop_ca().await;
    world.start_ca(NINETY_DAYS).await;
    node.wait_for_log(renewed, &[FAILED, "account"]).await;
    node.wait_for_log(renewed, &[ISSUED]).await;
    world.visit(&host_of(1), &node).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-release ARGS=acme"]
async fn manual_doctor_explains_a_wrong_dns_record_and_a_restart_retries() {
    let mut world = AcmeWorld::new(1).await;
    world.point_host(&host_of(1), 9).await;
    world.start_ca(NINETY_DAYS).await;

    let node = world.start_node(1, &[]);
    node.wait_for_log(0, &[FAILED, "could not validate"]).await;
    world.initialize(&[&node]).await;

    // The new cluster is a reason for one more attempt. After that, the node backs off.
    node.wait_until_logged("a second failure", |log| log.matches(FAILED).count() == 2)
        .await;
    let report = world.run_doctor(&node).await;
    let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
    for words in ["browsers reject it", &host_of(1), "DNS records"] {
        assert!(report.contains(words), "{report}");
    }
    assert_eq!(node.read_log().matches("requesting a public").count(), 2);

    world.point_host(&host_of(1), 1).await;
    let node = world.start_node_in(kill_node(node), 1, &[]);
    node.wait_for_log(0, &[ISSUED]).await;
    world.visit(&host_of(1), &node).await.unwrap();
}
