//! Tests sign-in links on three real nodes with a mail server, including their abuse.

use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_proto::livechat::v1::{Agent, Queue};
use reqwest::StatusCode;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::time::timeout;

use crate::browser::{Browser, header_text};
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, start_cluster_with_each, wait_ready, wait_until};
use crate::files::smtp::SmtpServer;

/// Three nodes that check access. Supervisor `mei` has the queue `support`, but not `legal`.
struct SignInLinkFixture {
    nodes: Vec<Process>,
    smtp: SmtpServer,
    operator: Browser,
    mei: Browser,
}

/// Calls a method from the desk, with a new request id unless the request has one.
async fn write(browser: &Browser, method: &str, mut request: Value) -> Value {
    if request["requestId"].is_null() {
        request["requestId"] = uuid::Uuid::now_v7().to_string().into();
    }
    browser.clone().call("desk", method, request).await
}

async fn invite(browser: &Browser, request: Value) -> Value {
    write(browser, "AccountService/CreateSignInLink", request).await
}

async fn identify(browser: &Browser) -> Value {
    let mut browser = browser.clone();
    browser.call("desk", "PageService/WhoAmI", json!({})).await
}

fn with_bearer(node: &Process, token: &str) -> Browser {
    Browser::new(node.listen).with_header("authorization", &format!("Bearer {token}"))
}

/// Returns the token of the link in a response's field or an email's text.
fn find_token(text: &Value) -> String {
    let text = text.as_str().unwrap_or_default();
    let (_, link) = text
        .split_once("https://chat.example.com/desk#link=")
        .unwrap_or_else(|| panic!("no link in {text:?}"));
    link.split_whitespace().next().unwrap().to_owned()
}

/// Returns a browser with the link's session, or the status of the rejection.
async fn redeem(node: &Process, token: &str) -> Result<Browser, StatusCode> {
    let mut browser = with_bearer(node, token);
    let response = browser.post("/desk/link", "").await;
    if response.status() != 204 {
        return Err(response.status());
    }

    assert!(header_text(&response, "set-cookie").contains("Max-Age=2592000"));
    Ok(browser.with_header("authorization", ""))
}

async fn assert_link_ended(node: &Process, token: &str) {
    let status = redeem(node, token).await.err();
    assert_eq!(status, Some(StatusCode::UNAUTHORIZED));
}

fn move_to(browser: &Browser, node: &Process) -> Browser {
    let mut moved = browser.clone();
    moved.node = node.listen;
    moved
}

fn contains_bytes(path: &Path, needle: &[u8]) -> bool {
    let Ok(entries) = path.read_dir() else {
        let content = std::fs::read(path).unwrap_or_default();
        return content.windows(needle.len()).any(|part| part == needle);
    };
    let mut entries = entries.flatten();
    entries.any(|entry| contains_bytes(&entry.path(), needle))
}

impl SignInLinkFixture {
    async fn start(dir: &Path) -> Self {
        let mut smtp = SmtpServer::new(dir);
        smtp.listen("starttls", "smtp").await;
        let flags = [smtp.node_flags("smtp"), vec!["--fsync-p999-ms=300".into()]].concat();
        let mut nodes = start_cluster_with_each(dir, |_| flags.clone()).await;

        let lawyer = Agent {
            queues: vec!["support".into(), "legal".into()],
            ..support_agent("lars", "r1", "en", 1)
        };
        let agents = vec![support_agent("anna", "r1", "de", 1), lawyer];
        let mut config = always_open(Queue::default(), agents);
        config.queues.push(Queue {
            id: "legal".into(),
            supervisors: vec!["judge".into()],
            ..Queue::default()
        });
        apply_config(&nodes, config).await;

        // The first key can only be created while authentication is off.
        let key = json!({
            "apiKey": {"apiKeyId": "root", "role": "operator"},
            "secretSha256": STANDARD.encode(Sha256::digest("secret")),
        });
        let open = Browser::new(nodes[0].listen);
        let created = write(&open, "AccessService/CreateApiKey", key).await;
        assert_eq!(created["apiKey"]["role"], "operator", "{created}");
        for node in &mut nodes {
            node.kill();
            node.arguments.push("--require-auth".into());
            node.restart();
        }
        for node in &nodes {
            wait_ready(node).await;
        }

        let operator = with_bearer(&nodes[0], "mkey.root.secret");
        let mei = invite(&operator, json!({"name": "mei", "role": "supervisor"})).await;
        let mei = redeem(&nodes[0], &find_token(&mei["link"])).await.unwrap();
        Self {
            nodes,
            smtp,
            operator,
            mei,
        }
    }

    /// Edits the roster as `mei`.
    async fn edit_roster(&self, mut edit: Value) {
        let mut mei = self.mei.clone();
        let roster = mei.call("desk", "RosterService/GetRoster", json!({})).await;
        edit["ifVersion"] = roster["version"].clone();

        let edited = write(&mei, "RosterService/EditRoster", edit).await;
        assert!(edited["code"].is_null(), "{edited}");
    }

    async fn add_agent(&self, id: &str) {
        let agent = json!({
            "id": id, "name": id, "region": "r1", "queues": ["support"], "capacity": 1,
            "languages": [{"language": "en", "level": "LANGUAGE_LEVEL_NATIVE"}],
        });
        self.edit_roster(json!({"agents": [agent]})).await;
    }

    async fn request_link(&self, address: &str) -> StatusCode {
        let mut stranger = Browser::new(self.nodes[0].listen);
        stranger.post("/desk/new-link", address).await.status()
    }

    /// Returns the token in the next email, which must go to `address`.
    async fn receive_token(&mut self, address: &str) -> String {
        let email = self.smtp.next_email().await;
        assert_eq!(email["to"], address);
        find_token(&email["text"])
    }

    async fn wait_signed_out(&self, browser: &Browser) {
        for node in &self.nodes {
            wait_until("the session ends", async || {
                identify(&move_to(browser, node)).await["code"] == "unauthenticated"
            })
            .await;
        }
    }

    /// Returns Anna's session.
    async fn check_link_works_once(&mut self, dir: &Path) -> Browser {
        let request = json!({"name": "anna", "email": "Anna@example.com"});
        let token = find_token(&invite(&self.operator, request).await["link"]);
        let email = self.smtp.next_email().await;
        assert_eq!(find_token(&email["text"]), token);
        assert_eq!(email["subject"], "Bei Test anmelden");

        // The token is no credential, and neither another name nor another site can use it.
        let mut bearer = with_bearer(&self.nodes[0], &token);
        assert_eq!(identify(&bearer).await["code"], "unauthenticated");
        assert_eq!(bearer.get("/desk/link").await.status(), 404);
        let mut foreign = bearer.with_header("sec-fetch-site", "cross-site");
        assert_eq!(foreign.post("/desk/link", "").await.status(), 403);
        invite(&self.operator, json!({"name": "lars"})).await;
        assert_link_ended(&self.nodes[0], &token.replace(".anna.", ".lars.")).await;

        let race = self.nodes.iter().map(|node| redeem(node, &token));
        let race = futures::future::join_all(race).await;
        let mut winners: Vec<_> = race.into_iter().flatten().collect();
        assert_eq!(winners.len(), 1);

        let (_, secret) = token.rsplit_once('.').unwrap();
        assert!(contains_bytes(dir, b"anna@example.com"));
        assert!(!contains_bytes(dir, secret.as_bytes()));
        winners.remove(0)
    }

    async fn check_requests_reveal_nothing(&mut self) {
        for address in ["nobody@example.com", " ANNA@example.com"] {
            assert_eq!(self.request_link(address).await, 204);
        }
        assert_eq!(self.request_link("a@example.com,b@example.com").await, 400);
        let token = self.receive_token("anna@example.com").await;

        // A flood sends no further email, and does not end the link in the mailbox.
        let mut last = StatusCode::NO_CONTENT;
        for _ in 0..25 {
            last = self.request_link("anna@example.com").await;
        }
        assert_eq!(last, 429);
        let second = redeem(&self.nodes[1], &token).await.unwrap();

        assert_eq!(
            second.clone().post("/desk/sign-out", "").await.status(),
            204
        );
        self.wait_signed_out(&second).await;
    }

    async fn check_supervisor_cannot_take_over(&mut self, anna: &Browser) {
        // An API key has this name already.
        self.add_agent("root").await;
        for request in [
            json!({"name": "anna", "email": "mei@example.com"}),
            json!({"name": "anna", "role": "supervisor"}),
            json!({"name": "lars"}),
            json!({"name": "root"}),
            json!({"name": "mei"}),
        ] {
            let denied = invite(&self.mei, request.clone()).await;
            assert_eq!(denied["code"], "permission_denied", "{request}: {denied}");
        }
        let denied = invite(anna, json!({"name": "anna"})).await;
        assert_eq!(denied["code"], "permission_denied");

        let resent = invite(&self.mei, json!({"name": "anna"})).await;
        assert_eq!(resent["emailed"], true, "{resent}");
        assert!(!resent.to_string().contains("msignin"), "{resent}");
        self.receive_token("anna@example.com").await;

        let listed = self
            .mei
            .call("desk", "AccountService/ListAccounts", json!({}))
            .await;
        assert_eq!(
            listed["accounts"].as_array().map(Vec::len),
            Some(1),
            "{listed}"
        );
    }

    async fn check_newcomer_until_removal(&mut self) {
        self.add_agent("nina").await;
        let request = json!({"requestId": "nina", "name": "nina", "email": "nina@example.com"});
        let shown = find_token(&invite(&self.mei, request.clone()).await["link"]);
        assert_eq!(self.receive_token("nina@example.com").await, shown);
        let nina = redeem(&self.nodes[2], &shown).await.unwrap();
        assert_eq!(identify(&nina).await["role"], "agent");

        // After the first sign-in, not even a retry shows a link.
        invite(&self.mei, json!({"name": "nina"})).await;
        let unused = self.receive_token("nina@example.com").await;
        let retried = invite(&self.mei, request).await;
        assert!(!retried.to_string().contains("msignin"), "{retried}");

        let watch = "/desk/api/livechat.v1.PageService/WatchWallboard";
        let stream = nina.clone().get(watch).await;
        assert_eq!(stream.status(), 200);
        self.edit_roster(json!({"removeAgents": ["nina"]})).await;
        let ended = timeout(Duration::from_secs(30), stream.text()).await;
        assert!(ended.unwrap().unwrap().contains("revoked"));

        self.add_agent("nina").await;
        let denied = invite(&self.mei, json!({"name": "nina"})).await;
        assert_eq!(denied["code"], "permission_denied");
        let again = invite(&self.operator, json!({"name": "nina"})).await;
        assert_ne!(again["account"]["email"], "nina@example.com");
        assert_link_ended(&self.nodes[1], &unused).await;
        self.wait_signed_out(&nina).await;
    }

    async fn check_emailed_link_ends_borrowed_session(&mut self) {
        let address = "zoe@example.com";
        self.add_agent("zoe").await;
        invite(&self.mei, json!({"name": "zoe", "email": address})).await;
        let shown = self.receive_token(address).await;
        let borrowed = redeem(&self.nodes[0], &shown).await.unwrap();

        invite(&self.mei, json!({"name": "zoe"})).await;
        let emailed = self.receive_token(address).await;
        let zoe = redeem(&self.nodes[1], &emailed).await.unwrap();
        self.wait_signed_out(&borrowed).await;
        assert_eq!(identify(&zoe).await["agentId"], "zoe");

        // The address may be Mei's, so an operator's link that does not confirm it deletes it.
        let created = invite(&self.operator, json!({"name": "zoe"})).await;
        assert_ne!(created["emailed"], true, "{created}");
        assert_ne!(created["account"]["email"], address);
        self.wait_signed_out(&zoe).await;

        let own = find_token(&created["link"]);
        let mut zoe = redeem(&self.nodes[2], &own).await.unwrap();
        let listed = zoe
            .call("desk", "AccountService/ListSessions", json!({}))
            .await;
        assert_eq!(listed["sessions"][0]["method"], "operator_link");
    }

    async fn check_session_survives_failover(&mut self, anna: &Browser) {
        let status = self
            .operator
            .call("desk", "AdminService/GetClusterStatus", json!({}))
            .await;
        let leader = status["leaderId"]
            .as_str()
            .unwrap()
            .parse::<usize>()
            .unwrap();
        self.nodes.remove(leader - 1).kill();
        for node in &self.nodes {
            assert_eq!(identify(&move_to(anna, node)).await["agentId"], "anna");
        }

        // A new address ends the sessions that the old one could open.
        let operator = move_to(&self.operator, &self.nodes[0]);
        wait_until("a new leader takes the change", async || {
            let request = json!({"name": "anna", "email": "new@example.com"});
            invite(&operator, request).await["code"].is_null()
        })
        .await;
        self.wait_signed_out(anna).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_links_sign_people_in_and_resist_abuse() {
    let dir = tempfile::tempdir().unwrap();
    let mut fixture = SignInLinkFixture::start(dir.path()).await;

    let anna = fixture.check_link_works_once(dir.path()).await;
    fixture.check_requests_reveal_nothing().await;
    fixture.check_supervisor_cannot_take_over(&anna).await;
    fixture.check_newcomer_until_removal().await;
    fixture.check_emailed_link_ends_borrowed_session().await;
    fixture.check_session_survives_failover(&anna).await;
}
