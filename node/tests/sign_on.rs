//! People of a company that has a sign-on of its own, on a real node that believes its tokens.

#[allow(dead_code)] // each test uses its part
mod cluster;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use axum::Router;
use axum::routing::get;
use cluster::world::{agent, always_open};
use cluster::{Process, node, persist, until};
use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode, get_current_timestamp};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::agent_message::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::*;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tonic::{Code, Request};

/// A key of the sign-on, under an id.
struct Key(&'static str, EncodingKey);

impl Key {
    fn new(id: &'static str) -> Self {
        let random = SystemRandom::new();
        let pair = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random);
        Self(id, EncodingKey::from_ec_der(pair.expect("a key").as_ref()))
    }

    fn published(&self) -> JwkSet {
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

/// Serves a sign-on that has these keys; its address.
async fn serve(keys: watch::Receiver<JwkSet>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("an address");
    let url = format!("http://{}", listener.local_addr().expect("its address"));
    let about = json!({"issuer": url, "jwks_uri": format!("{url}/keys")}).to_string();
    let published = move || async move {
        let keys = keys.borrow().clone();
        serde_json::to_string(&keys).expect("JSON")
    };
    let app = Router::new()
        .route(
            "/.well-known/openid-configuration",
            get(move || async move { about }),
        )
        .route("/keys", get(published));
    tokio::spawn(async move { axum::serve(listener, app).await });
    url
}

fn shows<T>(message: T, token: &str) -> Request<T> {
    let mut request = Request::new(message);
    let value = format!("Bearer {token}").parse().expect("a header");
    request.metadata_mut().insert("authorization", value);
    request
}

/// What comes of working as Anna.
async fn work(node: &Process, token: &str) -> Code {
    let hello = AgentMessage {
        request_id: "hello".into(),
        action: Some(Action::Hello(Hello {
            agent_id: "anna".into(),
            ..Default::default()
        })),
    };
    let mut desktop = AgentServiceClient::new(node.channel.clone());
    let messages = tokio_stream::iter([hello]);
    let opened = desktop.work(shows(messages, token)).await;
    opened.map_or_else(|status| status.code(), |_| Code::Ok)
}

#[tokio::test]
async fn whoever_signs_on_at_their_company_works_here_without_another_credential() {
    let (first, second) = (Key::new("first"), Key::new("second"));
    let (publish, published) = watch::channel(first.published());
    let url = serve(published).await;
    let dir = tempfile::tempdir().expect("a directory");
    let ports = meridian_cluster::free_ports(2).expect("ports");
    let more = [
        "--check-access",
        "--sign-on",
        url.as_str(),
        "--sign-on-audience=chat",
        "--sign-on-domain=example.com",
        "--sign-on-role=helpers=agent,admins=operator",
    ];
    let node = node(dir.path(), 1, ports[0], ports[1], &more);
    let says = |name: &str, group: &str| {
        json!({
            "iss": url,
            "aud": "chat",
            "exp": get_current_timestamp() + 600,
            "email": format!("{name}@example.com"),
            "roles": [group],
        })
    };

    let operator = first.sign(&says("olga", "admins"));
    let way = [node.channel.clone()];
    let formed = persist(&way, 0, async |way| {
        let member = Member {
            node_id: 1,
            region_id: "r1".into(),
            peer_address: ports[1].to_string(),
            ..Default::default()
        };
        let members = vec![member];
        let ask = shows(InitializeClusterRequest { members }, &operator);
        AdminServiceClient::new(way).initialize_cluster(ask).await
    });
    formed.await.expect("a cluster");
    let anna = agent("anna", "r1", "en", 1);
    let apply = ApplyRequest {
        request_id: "world".into(),
        put: Some(always_open(Queue::default(), vec![anna])),
        ..Default::default()
    };
    let applied = persist(&way, 0, async |way| {
        let ask = shows(apply.clone(), &operator);
        AdminServiceClient::new(way).apply(ask).await
    });
    applied.await.expect("a world");

    let anna = first.sign(&says("anna", "helpers"));
    until("Anna works", async || work(&node, &anna).await == Code::Ok).await;
    let but = |claim: &str, value: Value| {
        let mut says = says("anna", "helpers");
        says[claim] = value;
        first.sign(&says)
    };
    let forged = Key::new("first").sign(&says("anna", "helpers"));
    let expired = but("exp", json!(get_current_timestamp() - 600));
    for (token, code) in [
        (forged, Code::Unauthenticated),
        (expired, Code::Unauthenticated),
        (but("aud", json!("mail")), Code::Unauthenticated),
        (but("roles", json!("guests")), Code::PermissionDenied),
        (
            but("email", json!("bruno@example.com")),
            Code::PermissionDenied,
        ),
    ] {
        assert_eq!(work(&node, &token).await, code, "{token}");
    }

    publish.send_replace(second.published());
    let later = second.sign(&says("anna", "helpers"));
    until("the new key is known", async || {
        work(&node, &later).await == Code::Ok
    })
    .await;
    assert_eq!(work(&node, &anna).await, Code::Unauthenticated);
    let log = node.log();
    assert!(log.contains("call rejected"), "{log}");
    assert!(!log.contains("eyJ"), "there is a token in it: {log}");
}
