//! Tests OIDC authentication on a real node.

mod client_secret;
mod only_provider;
mod sign_in;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use axum::Router;
use axum::routing::get;
use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode, get_current_timestamp};
use meridian_local_cluster::PATIENCE;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::page_service_client::PageServiceClient;
use meridian_proto::livechat::v1::*;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::{Code, Request};

use crate::cluster::world::{always_open, support_agent};
use crate::cluster::{Process, retry_on_nodes, spawn_node, wait_until};

/// A signing key of the OIDC provider, with its id.
struct ProviderSigningKey(&'static str, EncodingKey);

impl ProviderSigningKey {
    fn new(id: &'static str) -> Self {
        let random = SystemRandom::new();
        let pair = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random);
        Self(id, EncodingKey::from_ec_der(pair.expect("a key").as_ref()))
    }

    fn jwks(&self) -> JwkSet {
        let jwk = Jwk::from_encoding_key(&self.1, Algorithm::ES256);
        let mut jwk = jwk.expect("its public half");
        jwk.common.key_id = Some(self.0.to_owned());
        JwkSet { keys: vec![jwk] }
    }

    fn sign(&self, claims: &Value) -> String {
        let mut header = Header::new(Algorithm::ES256);
        header.kid = Some(self.0.to_owned());
        encode(&header, claims, &self.1).expect("a token")
    }
}

/// Starts an OIDC provider that publishes `keys`, and returns its URL.
async fn start_provider(keys: watch::Receiver<JwkSet>, routes: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("an address");
    let url = format!("http://{}", listener.local_addr().expect("its address"));
    let about = json!({
        "issuer": url,
        "jwks_uri": format!("{url}/keys"),
        "authorization_endpoint": format!("{url}/authorize"),
        "token_endpoint": format!("{url}/token"),
    })
    .to_string();
    let published = move || async move {
        let keys = keys.borrow().clone();
        serde_json::to_string(&keys).expect("JSON")
    };
    let app = routes
        .route(
            "/.well-known/openid-configuration",
            get(move || async move { about }),
        )
        .route("/keys", get(published));
    tokio::spawn(async move { axum::serve(listener, app).await });
    url
}

fn with_token<T>(message: T, token: &str) -> Request<T> {
    let mut request = Request::new(message);
    let value = format!("Bearer {token}").parse().expect("a header");
    request.metadata_mut().insert("authorization", value);
    request
}

/// Opens a session as Anna and returns the status code.
async fn try_open_session(node: &Process, token: &str) -> Code {
    let hello = AgentAction {
        request_id: "hello".into(),
        action: Some(Action::Hello(Hello {
            agent_id: "anna".into(),
            ..Default::default()
        })),
    };
    let mut desktop = AgentServiceClient::new(node.channel.clone());
    let messages = tokio_stream::iter([hello]);
    let opened = desktop.work(with_token(messages, token)).await;
    opened.map_or_else(|status| status.code(), |_| Code::Ok)
}

#[tokio::test]
async fn oidc_token_is_the_only_credential_needed() {
    let (first, second) = (
        ProviderSigningKey::new("first"),
        ProviderSigningKey::new("second"),
    );
    let (publish, published) = watch::channel(first.jwks());
    let url = start_provider(published, Router::new()).await;
    let dir = tempfile::tempdir().expect("a directory");
    let ports = meridian_local_cluster::free_ports(2).expect("ports");
    let more = [
        "--require-auth",
        "--oidc-issuer",
        url.as_str(),
        "--oidc-audience=chat",
        "--oidc-domain=example.com",
        "--oidc-role=helpers=agent,admins=operator",
    ];
    let node = spawn_node(dir.path(), 1, ports[0], ports[1], &more);
    let claims_for = |name: &str, group: &str| {
        json!({
            "iss": url,
            "aud": "chat",
            "exp": get_current_timestamp() + 600,
            "email": format!("{name}@example.com"),
            "roles": [group],
        })
    };

    let operator = first.sign(&claims_for("olga", "admins"));
    let way = [node.channel.clone()];
    let formed = retry_on_nodes(&way, 0, async |way| {
        let member = Member {
            node_id: 1,
            region_id: "r1".into(),
            peer_address: ports[1].to_string(),
            ..Default::default()
        };
        let members = vec![member];
        let request = with_token(InitializeClusterRequest { members }, &operator);
        AdminServiceClient::new(way)
            .initialize_cluster(request)
            .await
    });
    formed.await.expect("a cluster");
    let anna = support_agent("anna", "r1", "en", 1);
    let apply = ApplyConfigurationRequest {
        request_id: "world".into(),
        put: Some(always_open(Queue::default(), vec![anna])),
        ..Default::default()
    };
    let applied = retry_on_nodes(&way, 0, async |way| {
        let request = with_token(apply.clone(), &operator);
        AdminServiceClient::new(way)
            .apply_configuration(request)
            .await
    });
    applied.await.expect("a configuration");

    let anna = first.sign(&claims_for("anna", "helpers"));
    wait_until("Anna works", async || {
        try_open_session(&node, &anna).await == Code::Ok
    })
    .await;
    let token_with = |claim: &str, value: Value| {
        let mut claims = claims_for("anna", "helpers");
        claims[claim] = value;
        first.sign(&claims)
    };
    let forged = ProviderSigningKey::new("first").sign(&claims_for("anna", "helpers"));
    let expired = token_with("exp", json!(get_current_timestamp() - 600));
    for (token, code) in [
        (forged, Code::Unauthenticated),
        (expired, Code::Unauthenticated),
        (token_with("aud", json!("mail")), Code::Unauthenticated),
        (token_with("roles", json!("guests")), Code::PermissionDenied),
        (
            token_with("email", json!("bruno@example.com")),
            Code::PermissionDenied,
        ),
    ] {
        assert_eq!(try_open_session(&node, &token).await, code, "{token}");
    }

    // A revocation ends the streams and the tokens that the provider has issued so far.
    let bruno = first.sign(&claims_for("bruno", "helpers"));
    let mut pages = PageServiceClient::new(node.channel.clone());
    let watch = |token| with_token(WatchWallboardRequest::default(), token);
    let mut stream = pages
        .watch_wallboard(watch(&bruno))
        .await
        .unwrap()
        .into_inner();
    let revoke = RevokeSessionsRequest {
        request_id: "revoke".into(),
        name: "bruno".into(),
        ..Default::default()
    };
    let mut access = AccessServiceClient::new(node.channel.clone());
    access
        .revoke_sessions(with_token(revoke, &operator))
        .await
        .unwrap();
    let ended = async { while let Ok(Some(_)) = stream.message().await {} };
    timeout(PATIENCE, ended).await.unwrap();
    let rejected = pages.watch_wallboard(watch(&bruno)).await.unwrap_err();
    assert!(rejected.message().contains("revoked"), "{rejected}");
    let mut claims = claims_for("bruno", "helpers");
    claims["iat"] = json!(get_current_timestamp() + 5);
    let renewed = first.sign(&claims);
    pages.watch_wallboard(watch(&renewed)).await.unwrap();

    publish.send_replace(second.jwks());
    let later = second.sign(&claims_for("anna", "helpers"));
    wait_until("the new key is known", async || {
        try_open_session(&node, &later).await == Code::Ok
    })
    .await;
    assert_eq!(try_open_session(&node, &anna).await, Code::Unauthenticated);
    wait_until("the rejection is logged", async || {
        node.log().contains("call rejected")
    })
    .await;
    let log = node.log();
    assert!(!log.contains("eyJ"), "there is a token in it: {log}");
}
