//! Tests what a caller without a credential reaches on a cluster that only routes.

use std::collections::BTreeSet;
use std::path::Path;

use prost::Message as _;
use prost_types::FileDescriptorSet;
use reqwest::redirect::Policy;
use reqwest::{Client, Method};
use serde_json::json;
use tonic::Code;

use super::AuthFixture;
use crate::browser::Browser;

const PAGE: &str = "../docs/start/routing-only.md";
/// The sources that name the node's HTTP paths. Its pages are routed by a `match`, and have no
/// table that a test could list.
const ROUTING_SOURCES: [&str; 5] = [
    "services/web/src",
    "cluster/admission/src",
    "cluster/engine/src/images.rs",
    "cluster/rpc/src",
    "helpdesk/integrations/src",
];
/// The pages, each of which has paths below it. `_link` serves the links in emails.
const PAGES: [&str; 4] = ["/desk", "/wall", "/embed/ID", "/embed/_link"];

/// Starts a node whose only queue is external.
async fn start_router(flags: &[&str]) -> AuthFixture {
    let fixture = AuthFixture::new(flags).await;
    let put = json!({"requestId": "route", "put": {"queues": [{"id": "q", "external": true}]}});

    let operator = Browser::new(fixture.node.listen);
    let mut operator = operator.with_header("authorization", "Bearer mkey.operator.secret");
    let applied = operator.post("/livechat.v1.AdminService/ApplyConfiguration", put);
    assert_eq!(applied.await.status(), 200);
    fixture
}

/// Lists the path of every gRPC method, from the descriptors.
fn list_methods() -> Vec<String> {
    let mut paths = Vec::new();
    for set in [
        meridian_proto::FILE_DESCRIPTOR_SET,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ] {
        for file in FileDescriptorSet::decode(set).expect("descriptors").file {
            for service in &file.service {
                let prefix = format!("/{}.{}", file.package(), service.name());
                let methods = service.method.iter();
                paths.extend(methods.map(|method| format!("{prefix}/{}", method.name())));
            }
        }
    }
    paths
}

/// Collects the string literals that look like a path, in a file or in all files of a folder.
fn collect_literals(source: &Path, found: &mut BTreeSet<String>) {
    if source.is_dir() {
        for entry in source.read_dir().expect("a folder") {
            collect_literals(&entry.expect("an entry").path(), found);
        }
        return;
    }

    let text = std::fs::read(source).expect("a file");
    let text = String::from_utf8_lossy(&text);
    let product = text.split("\nmod tests {").next().unwrap_or_default();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/-_.".contains(c);
    let literals = product.split('"');
    let paths = literals.filter(|text| text.starts_with('/') && text.chars().all(is_plain));
    found.extend(paths.map(str::to_owned));
}

/// Lists every path in the sources, alone and below each page.
fn list_routes() -> BTreeSet<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut literals = BTreeSet::new();
    for source in ROUTING_SOURCES {
        collect_literals(&root.join(source), &mut literals);
    }

    let mut routes = BTreeSet::from(PAGES.map(str::to_owned));
    for literal in literals {
        routes.extend(PAGES.map(|page| format!("{page}{literal}")));
        // A prefix such as `/channels/` is followed by an id.
        if literal.len() > 1 && literal.ends_with('/') {
            routes.insert(format!("{literal}ID"));
        } else {
            routes.insert(literal);
        }
    }
    routes
}

/// A caller without a credential, which claims to be one of the node's own pages.
struct Stranger {
    client: Client,
    origin: String,
}

impl Stranger {
    fn new(fixture: &AuthFixture) -> Self {
        let client = Client::builder().no_proxy().redirect(Policy::none());
        Self {
            client: client.timeout(super::TIMEOUT).build().expect("a client"),
            origin: format!("http://{}", fixture.node.listen),
        }
    }

    /// Returns true if GET or POST gets anything but a rejection of the caller, the path or the
    /// HTTP method. So a complaint about the request's content counts as an answer.
    async fn is_answered(&self, path: &str) -> bool {
        for method in [Method::GET, Method::POST] {
            let request = self
                .client
                .request(method, format!("{}{path}", self.origin));
            let request = request.header("sec-fetch-site", "same-origin");
            let request = request.header("content-type", "application/json");
            let response = request.body("{}").send().await.expect(path);

            if ![401, 404, 405, 501].contains(&response.status().as_u16()) {
                return true;
            }
        }
        false
    }
}

/// Returns the paths in the page's table of open paths.
fn read_documented_paths() -> BTreeSet<String> {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join(PAGE);
    let page = std::fs::read_to_string(page).expect("the page");
    let (_, section) = page
        .split_once("## What a stranger reaches")
        .expect("the section");

    let rows = section.lines().filter(|line| line.starts_with("| "));
    let cells = rows.filter_map(|row| row.split('|').nth(2));
    let quoted = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    quoted.map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_reaches_only_the_documented_paths() {
    let pages = concat!(
        "--pages-dir=",
        env!("CARGO_MANIFEST_DIR"),
        "/helpdesk/bundle"
    );
    let fixture = start_router(&[pages]).await;
    let stranger = Stranger::new(&fixture);
    let mut answered = BTreeSet::new();

    let mut paths = list_routes();
    for method in list_methods() {
        if fixture.call_status(&method, None).await != Code::Unauthenticated {
            answered.insert(method.clone());
        }
        paths.extend(PAGES.map(|page| format!("{page}/api{method}")));
        paths.insert(method);
    }
    for path in &paths {
        if stranger.is_answered(path).await {
            answered.insert(path.replace("/_link", "/ID"));
        }
    }

    // Only a page names the current version of the files.
    let mut browser = Browser::new(fixture.node.listen);
    let desk = browser.get("/desk").await.text().await.expect("a page");
    let is_script = |text: &&str| text.starts_with("/assets/") && text.ends_with(".js");
    let file = desk.split('"').find(is_script);
    if stranger.is_answered(file.expect("a file")).await {
        answered.insert("/assets/…".to_owned());
    }

    assert_eq!(answered, read_documented_paths(), "update {PAGE}");
    for widget in ["ID", "_link"] {
        let launcher = browser.get(&format!("/embed/{widget}/launcher")).await;
        let launcher = launcher.text().await.expect("a module");
        assert!(launcher.contains("not_found"), "{launcher}");
    }
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn not_even_a_backends_key_gets_email_parsed() {
    let fixture = start_router(&[]).await;
    let backend = Browser::new(fixture.node.listen);
    let mut backend = backend.with_header("authorization", "Bearer mkey.visitor.secret");

    // A parser would list these as ignored: the first has no recipient, and the others are too old
    // or too large to postpone.
    let old = "Received: by mx; Mon, 1 Jan 2001 00:00:00 +0000\r\nTo: a@example.com\r\n\r\nHello";
    let truncated = json!({"message": "SGVsbG8=", "truncated": true}).to_string();
    for (path, body) in [
        ("/email", "Hello"),
        ("/email", old),
        ("/livechat.v1.EmailService/ReceiveEmail", &truncated),
    ] {
        let response = backend.post(path, body).await.text().await.expect("a body");
        assert!(response.contains("takes no replies"), "{body}: {response}");
    }
    fixture.node.stop().await;
}
