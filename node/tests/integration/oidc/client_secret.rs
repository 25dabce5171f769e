//! Tests that a starting node names the client secret's file if it cannot use it.

use axum::Router;
use tokio::sync::watch;

use super::{ProviderSigningKey, start_provider};
use crate::cluster::{spawn_node, wait_until};

#[tokio::test(flavor = "multi_thread")]
async fn the_start_names_a_misnamed_or_empty_file() {
    let key = ProviderSigningKey::new("only");
    let issuer = start_provider(watch::channel(key.jwks()).1, Router::new()).await;

    for (name, text, problem) in [
        ("oidc-secret", "s", "oidc-client-secret: No such file"),
        (
            "oidc-client-secret",
            "\n",
            "oidc-client-secret: a secret must have",
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let secrets = tempfile::tempdir().unwrap();
        std::fs::write(secrets.path().join(name), text).unwrap();
        let flags = [
            "--require-auth",
            "--oidc-issuer",
            &issuer,
            "--oidc-audience=chat",
            "--oidc-domain=example.com",
            "--public-url=https://chat.example",
            "--secrets",
            secrets.path().to_str().unwrap(),
        ];
        let ports = meridian_local_cluster::free_ports(2).unwrap();
        let node = spawn_node(dir.path(), 1, ports[0], ports[1], &flags);

        wait_until(problem, async || node.log().contains(problem)).await;
    }
}
