//! Tests the sign-in of browsers. It starts on one node and finishes on another.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jsonwebtoken::get_current_timestamp;
use parking_lot::Mutex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use super::{ProviderSigningKey, start_provider};
use crate::browser::{Browser, header_text};
use crate::cluster::{start_steady_cluster, wait_until};

const REDIRECT_URI: &str = "https://chat.example/sign-in/callback";

/// The PKCE challenge and the ID token of each unused code.
type IssuedCodes = Arc<Mutex<BTreeMap<String, (String, String)>>>;

fn parse_form(text: &str) -> BTreeMap<String, String> {
    form_urlencoded::parse(text.as_bytes())
        .into_owned()
        .collect()
}

fn token_endpoint(codes: IssuedCodes) -> Router {
    let redeem = move |headers: HeaderMap, body: String| async move {
        let form = parse_form(&body);
        let (challenge, token) = codes
            .lock()
            .remove(&form["code"])
            .ok_or(StatusCode::BAD_REQUEST)?;
        let is_valid = headers["authorization"]
            == format!("Basic {}", STANDARD.encode("chat:s%2B3"))
            && form["grant_type"] == "authorization_code"
            && form["redirect_uri"] == REDIRECT_URI
            && challenge == URL_SAFE_NO_PAD.encode(Sha256::digest(&form["code_verifier"]));
        is_valid
            .then(|| json!({"id_token": token}).to_string())
            .ok_or(StatusCode::BAD_REQUEST)
    };
    Router::new().route("/token", post(redeem))
}

#[tokio::test(flavor = "multi_thread")]
async fn sign_in_is_bound_to_one_browser_but_to_no_node() {
    let (key, codes) = (ProviderSigningKey::new("only"), IssuedCodes::default());
    let issuer = start_provider(watch::channel(key.jwks()).1, token_endpoint(codes.clone())).await;
    let dir = tempfile::tempdir().unwrap();
    let secrets = tempfile::tempdir().unwrap();
    std::fs::write(secrets.path().join("oidc-client-secret"), "s+3\n").unwrap();
    let mut nodes = start_steady_cluster(dir.path(), &[]).await;
    let flags = [
        "--require-auth",
        "--oidc-issuer",
        &issuer,
        "--oidc-audience=chat",
        "--oidc-domain=example.com",
        "--public-url=https://chat.example/",
        "--secrets",
        secrets.path().to_str().unwrap(),
    ];
    for node in &mut nodes[1..] {
        node.kill();
        node.arguments.extend(flags.map(str::to_owned));
        node.restart();
        let browser = Browser::new(node.listen);
        wait_until("the node can sign cookies", async || {
            tokio::net::TcpStream::connect(node.listen).await.is_ok()
                && browser
                    .clone()
                    .get("/desk/sign-in")
                    .await
                    .headers()
                    .contains_key("set-cookie")
        })
        .await;
    }

    // Plays the provider's sign-in page. Returns the browser, the state and the code.
    let authorize = async |page: &str, claim: &str, value: Value| {
        let mut browser = Browser::new(nodes[1].listen);
        let response = browser.get(&format!("/{page}/sign-in")).await;
        assert!(header_text(&response, "set-cookie").contains("SameSite=Lax"));
        let location = header_text(&response, "location");
        let query = parse_form(
            location
                .strip_prefix(&format!("{issuer}/authorize?"))
                .unwrap(),
        );
        assert_eq!(
            (&*query["redirect_uri"], &*query["code_challenge_method"]),
            (REDIRECT_URI, "S256")
        );
        let mut claims = json!({
            "iss": issuer,
            "aud": query["client_id"],
            "exp": get_current_timestamp() + 600,
            "nonce": query["nonce"],
            "email": "olga@example.com",
            "name": "Olga Berg",
            "roles": "agent",
        });
        claims[claim] = value;
        let code = uuid::Uuid::now_v7().to_string();
        codes.lock().insert(
            code.clone(),
            (query["code_challenge"].clone(), key.sign(&claims)),
        );
        browser.node = nodes[2].listen;
        (
            browser,
            format!("state={}", query["state"]),
            format!("code={code}"),
        )
    };
    let finish = async |browser: &mut Browser, state: &str, code: &str| {
        let mut redirected = browser.with_header("sec-fetch-site", "cross-site");
        let response = redirected
            .get(&format!("/sign-in/callback?{state}&{code}"))
            .await;
        browser.cookies = redirected.cookies;
        let location = header_text(&response, "location");
        assert_eq!(
            browser.cookies.contains_key("__Host-desk"),
            location == "/desk"
        );
        location
    };
    for (claim, value, error) in [
        ("nonce", json!("replayed"), "provider"),
        ("aud", json!("mail"), "provider"),
        ("exp", json!(1), "provider"),
        ("roles", json!("guest"), "no_role"),
    ] {
        let (mut browser, state, code) = authorize("desk", claim, value).await;
        assert_eq!(
            finish(&mut browser, &state, &code).await,
            format!("/desk#error={error}"),
            "{claim}"
        );
    }

    let (mut olga, state, code) = authorize("desk", "roles", json!("operator")).await;
    let (_, other_state, other_code) = authorize("desk", "roles", json!("agent")).await;
    assert_eq!(
        finish(&mut Browser::new(olga.node), &state, &code).await,
        "/desk#error=expired"
    );
    assert_eq!(
        finish(&mut olga, &other_state, &other_code).await,
        "/desk#error=expired"
    );
    assert_eq!(
        finish(&mut olga, &state, &other_code).await,
        "/desk#error=provider"
    );
    assert_eq!(
        finish(&mut olga, &state, "error=access_denied").await,
        "/desk#error=denied"
    );
    assert_eq!(finish(&mut olga, &state, &code).await, "/desk");
    assert_eq!(olga.cookies.len(), 1);
    olga.node = nodes[1].listen;
    let identify = async |browser: &Browser, page| {
        browser
            .clone()
            .call(page, "PageService/WhoAmI", json!({}))
            .await
    };
    assert_eq!(identify(&olga, "desk").await["name"], "olga");

    // A sign-out at one node ends a copy of the cookie at another, and no other session.
    let (mut laptop, state, code) = authorize("desk", "roles", json!("agent")).await;
    assert_eq!(finish(&mut laptop, &state, &code).await, "/desk");
    let mut copy = laptop.clone();
    copy.node = nodes[1].listen;
    assert_eq!(identify(&copy, "desk").await["name"], "olga");
    assert_eq!(laptop.post("/desk/sign-out", "").await.status(), 204);
    wait_until("the copy is rejected", async || {
        identify(&copy, "desk").await["code"] == "unauthenticated"
    })
    .await;
    assert_eq!(identify(&olga, "desk").await["name"], "olga");

    let (mut screen, state, code) = authorize("wall", "roles", json!("operator")).await;
    assert_eq!(finish(&mut screen, &state, &code).await, "/wall");
    assert_eq!(identify(&screen, "wall").await["role"], "wallboard");

    wait_until("the sign-ins and a refusal are audited", async || {
        let mut open = Browser::new(nodes[0].listen);
        let audit = open.call("desk", "AccessService/ListAuditRecords", json!({}));
        let audit = audit.await.to_string();
        let records = [
            "signed 'olga' in by the identity provider",
            "signed a wallboard of 'olga'",
            "refused sign-ins: 1 by the identity provider",
        ];
        records.iter().all(|record| audit.contains(record))
    })
    .await;

    // The provider's name only fills a gap, so a supervisor keeps the alias that she chose.
    let (mut lead, state, code) = authorize("desk", "roles", json!("supervisor")).await;
    assert_eq!(finish(&mut lead, &state, &code).await, "/desk");
    wait_until("the provider's name is stored", async || {
        identify(&lead, "desk").await["displayName"] == "Olga Berg"
    })
    .await;
    let alias = json!({"requestId": "alias", "name": "olga", "displayName": "Oli"});
    let mut renamer = lead.clone();
    let renamed = renamer.call("desk", "AccountService/SetDisplayName", alias);
    assert_eq!(renamed.await, json!({}));
    let (mut again, state, code) = authorize("desk", "roles", json!("supervisor")).await;
    assert_eq!(finish(&mut again, &state, &code).await, "/desk");
    // This read asks the leader, which gives the sign-in's writes time to commit.
    let sessions = again.call("desk", "AccountService/ListSessions", json!({}));
    sessions.await;
    assert_eq!(identify(&again, "desk").await["displayName"], "Oli");

    let revoke = async |mut browser: Browser| {
        let request = json!({"requestId": "r"});
        browser
            .call("desk", "AccessService/RevokeTokens", request)
            .await
    };
    assert_eq!(revoke(olga.clone()).await["code"], "permission_denied");
    wait_until("revoking tokens ends the session", async || {
        // The first node requires no authentication.
        revoke(Browser::new(nodes[0].listen)).await;
        identify(&olga, "desk").await["code"] == "unauthenticated"
    })
    .await;
    let log = nodes[2].log();
    assert!(
        log.contains("sign-in failed") && !log.contains("eyJ") && !log.contains("msession"),
        "{log}"
    );
}
