//! Tests an operator's one-time link, and that an identity provider closes every other way in.

use std::path::Path;

use axum::Router;
use jsonwebtoken::get_current_timestamp;
use meridian_local_cluster::STEADY_FLAGS;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;
use meridian_proto::livechat::v1::account_service_client::AccountServiceClient;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::*;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;
use tonic::{Code, Status};

use super::{ProviderSigningKey, start_provider, with_token};
use crate::browser::Browser;
use crate::cluster::{Process, retry_on_nodes, spawn_node, wait_ready, wait_until};

const OPERATOR_KEY: &str = "mkey.olga.secret";
const WALL_KEY: &str = "mkey.wall.secret";

/// Creates a key whose secret is `secret`, as the operator.
async fn create_key(node: &Process, id: &str, role: &str, subject: &str) -> Result<(), Status> {
    let request = CreateApiKeyRequest {
        request_id: id.to_owned(),
        api_key: Some(ApiKey {
            api_key_id: id.to_owned(),
            role: role.to_owned(),
            subject: subject.to_owned(),
            ..Default::default()
        }),
        secret_sha256: Sha256::digest("secret").to_vec(),
        ..Default::default()
    };
    let created = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |way| {
        let request = with_token(request.clone(), OPERATOR_KEY);
        AccessServiceClient::new(way).create_api_key(request).await
    })
    .await;
    created.map(drop)
}

/// Makes a person a supervisor, and returns the token of their link.
async fn create_link(node: &Process, name: &str) -> String {
    let request = CreateSignInLinkRequest {
        request_id: name.to_owned(),
        name: name.to_owned(),
        role: "supervisor".to_owned(),
        ..Default::default()
    };
    let created = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |way| {
        let request = with_token(request.clone(), OPERATOR_KEY);
        AccountServiceClient::new(way)
            .create_sign_in_link(request)
            .await
    })
    .await;
    let link = created.expect("a link").into_inner().link;
    link.split_once("#link=").expect("a token").1.to_owned()
}

async fn restart_with(node: &mut Process, flags: &[&str]) {
    node.kill();
    node.arguments
        .extend(flags.iter().map(|flag| (*flag).to_owned()));
    node.restart();
    wait_ready(node).await;
}

/// Starts a single node that requires authentication, and knows the operator's key.
async fn start_node(directory: &Path) -> Process {
    let ports = meridian_local_cluster::free_ports(2).expect("ports");
    let mut node = spawn_node(directory, 1, ports[0], ports[1], &STEADY_FLAGS);
    let member = Member {
        node_id: 1,
        region_id: "r1".into(),
        peer_address: ports[1].to_string(),
        ..Default::default()
    };
    let way = [node.channel.clone()];
    let formed = retry_on_nodes(&way, 0, async |way| {
        let members = vec![member.clone()];
        let request = InitializeClusterRequest { members };
        AdminServiceClient::new(way)
            .initialize_cluster(request)
            .await
    });
    formed.await.expect("a cluster");

    create_key(&node, "olga", "operator", "olga")
        .await
        .expect("a key");
    restart_with(
        &mut node,
        &["--require-auth", "--public-url=https://chat.example/"],
    )
    .await;
    node
}

fn with_bearer(node: &Process, token: &str) -> Browser {
    Browser::new(node.listen).with_header("authorization", &format!("Bearer {token}"))
}

/// Posts a token to a path. Returns the browser if it got a cookie.
async fn sign_in(node: &Process, path: &str, token: &str) -> Option<Browser> {
    let mut browser = with_bearer(node, token);
    browser.post(path, "").await;
    (!browser.cookies.is_empty()).then(|| browser.with_header("authorization", ""))
}

async fn identify(browser: &Browser, page: &str) -> Value {
    browser
        .clone()
        .call(page, "PageService/WhoAmI", json!({}))
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operators_link_works_once_and_is_no_key() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = start_node(directory.path()).await;
    create_key(&node, "ana-link", "operator-link", "ana")
        .await
        .expect("a link");
    create_key(&node, "ben-link", "agent", "ben")
        .await
        .expect("a key");

    let link = "moperator.ana.secret";
    for token in [link, "mkey.ana-link.secret"] {
        let caller = identify(&with_bearer(&node, token), "desk").await;
        assert_eq!(caller["code"], "unauthenticated", "{token}");
        assert!(sign_in(&node, "/desk/sign-in", token).await.is_none());
    }
    for token in ["moperator.ana.guess", "moperator.ben.secret"] {
        assert!(
            sign_in(&node, "/desk/link", token).await.is_none(),
            "{token}"
        );
    }

    let attempts = (0..4).map(|_| sign_in(&node, "/desk/link", link));
    let attempts = futures::future::join_all(attempts).await;
    let signed_in: Vec<_> = attempts.into_iter().flatten().collect();
    assert_eq!(signed_in.len(), 1);
    assert!(sign_in(&node, "/desk/link", link).await.is_none());

    let ana = identify(&signed_in[0], "desk").await;
    assert_eq!(ana["name"], "ana");
    assert_eq!(ana["role"], "operator");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_with_a_provider_no_key_or_link_signs_a_person_in() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut node = start_node(directory.path()).await;
    create_key(&node, "wall", "wallboard", "")
        .await
        .expect("a key");
    for user in ["ana", "ben"] {
        let id = format!("{user}-link");
        create_key(&node, &id, "operator-link", user)
            .await
            .expect("a link");
    }
    let used_link = create_link(&node, "sara").await;
    let open_link = create_link(&node, "zoe").await;

    let mut sessions = Vec::new();
    for (path, token) in [
        ("/desk/sign-in", OPERATOR_KEY),
        ("/desk/link", used_link.as_str()),
        ("/desk/link", "moperator.ana.secret"),
    ] {
        let browser = sign_in(&node, path, token).await.expect("a session");
        assert!(
            identify(&browser, "desk").await["name"].is_string(),
            "{token}"
        );
        sessions.push(browser.cookies["__Host-desk"].clone());
    }

    let key = ProviderSigningKey::new("only");
    let issuer = start_provider(watch::channel(key.jwks()).1, Router::new()).await;
    let flags = [
        "--oidc-issuer",
        issuer.as_str(),
        "--oidc-audience=chat",
        "--oidc-domain=example.com",
    ];
    restart_with(&mut node, &flags).await;

    // No earlier session and no key opens the desk, whichever way it is sent.
    for token in sessions.iter().map(String::as_str).chain([OPERATOR_KEY]) {
        let mut with_cookie = Browser::new(node.listen);
        with_cookie
            .cookies
            .insert("__Host-desk".to_owned(), token.to_owned());
        for mut browser in [with_cookie, with_bearer(&node, token)] {
            assert_eq!(identify(&browser, "desk").await["code"], "unauthenticated");
            let session = browser
                .get("/desk/session")
                .await
                .text()
                .await
                .expect("text");
            assert_eq!(session, r#"{"signedIn":false}"#);
        }
        assert!(sign_in(&node, "/desk/sign-in", token).await.is_none());
    }
    for session in &sessions {
        let caller = identify(&with_bearer(&node, session), "wall").await;
        assert_eq!(caller["code"], "unauthenticated");
    }

    // The list omits those sessions.
    let request = ListSessionsRequest {
        everybody: true,
        ..Default::default()
    };
    let listed = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |way| {
        let request = with_token(request.clone(), OPERATOR_KEY);
        AccountServiceClient::new(way).list_sessions(request).await
    })
    .await;
    let listed = listed.expect("a list").into_inner().sessions;
    assert!(listed.is_empty(), "{listed:?}");

    // No link is used, mailed or made.
    for token in [open_link.as_str(), "moperator.ben.secret"] {
        assert!(
            sign_in(&node, "/desk/link", token).await.is_none(),
            "{token}"
        );
    }
    let mailed = Browser::new(node.listen)
        .post("/desk/new-link", "zoe@example.com")
        .await;
    assert!(
        mailed
            .text()
            .await
            .expect("text")
            .contains("identity provider")
    );
    let rejection = create_key(&node, "eve-link", "operator-link", "eve").await;
    assert_eq!(
        rejection.expect_err("no link").code(),
        Code::FailedPrecondition
    );

    // The terminal, the wallboard and the provider still work.
    create_key(&node, "website", "visitor", "")
        .await
        .expect("a key");
    let screen = sign_in(&node, "/wall/sign-in", WALL_KEY)
        .await
        .expect("a cookie");
    assert_eq!(identify(&screen, "wall").await["role"], "wallboard");
    let token = key.sign(&json!({
        "iss": issuer,
        "aud": "chat",
        "exp": get_current_timestamp() + 600,
        "email": "sara@example.com",
        "roles": "supervisor",
    }));
    wait_until("the provider's token opens the desk", async || {
        identify(&with_bearer(&node, &token), "desk").await["name"] == "sara"
    })
    .await;
}
