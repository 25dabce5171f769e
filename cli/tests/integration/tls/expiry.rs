//! Tests a certificate that expires while its node runs.

use super::*;

/// Long enough for a busy machine to load the certificate.
const LIFETIME: Duration = Duration::from_secs(15);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_node_names_its_expired_certificate_and_keeps_its_clients() {
    let certs = Certs::new(1).await;
    let metrics = meridian_local_cluster::free_ports(1).unwrap()[0];
    let node = TlsTestNode::with_tls(1, &certs, &[&format!("--metrics-listen={metrics}")]);
    let member = format!("--member=1=eu-west@{}", node.peer);
    let config = test_config_path();
    for args in [["cluster", "init", &member], ["apply", "-f", &config]] {
        let done = certs.run_cli(&node.url(), &args).await;
        assert!(done.status.success(), "{}", err(&done));
    }
    let trust = certs.client_config(&certs.path("ca.pem"), Some("ana"));
    let endpoint = Endpoint::from_shared(node.url()).unwrap();
    let channel = endpoint.connect_with_connector_lazy(Dialler::new(move || trust.clone(), None));
    let start_chat = async |number: u32| {
        let request = StartChatRequest {
            request_id: format!("request-{number}"),
            queue_id: "support".to_owned(),
            languages: vec!["pt-BR".to_owned()],
            visitor_id: format!("visitor-{number}"),
            ..Default::default()
        };
        let mut visitor = VisitorServiceClient::new(channel.clone());
        visitor.start_chat(request).await.unwrap();
    };
    start_chat(1).await;

    let authority =
        CertificateAuthority::load(&certs.path("ca.pem"), &certs.path("ca.key")).unwrap();
    let install = |lifetime| {
        let issued = authority.issue_node_for(("meridian", 1), &[], lifetime);
        let written = issued.unwrap().write_files(certs.0.path(), "node-1", true);
        written.unwrap();
        node.send_sighup();
    };
    let fetch = async |url: String| {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--insecure", "--noproxy", "*"]);
        curl.args(["--write-out", "%{http_code}"]);
        out(&curl.arg(url).output().await.unwrap())
    };
    let ask_readiness = async || fetch(format!("https://{metrics}/readyz")).await;

    install(LIFETIME);
    let cause = "its certificate or CA has expired";
    // A node closes idle connections, so the test keeps using its own.
    let keep_connection = async {
        loop {
            start_chat(1).await;
            sleep(Duration::from_millis(500)).await;
        }
    };
    let words = ["is not ready", cause];
    let logged = tokio::select! {
        logged = node.wait_for_log(0, &words) => logged,
        never = keep_connection => never,
    };
    start_chat(2).await;
    let answer = ask_readiness().await;
    assert!(
        answer.contains(cause) && answer.ends_with("503"),
        "{answer}"
    );

    // A page or a load balancer that can connect must not see an outage.
    let for_page = fetch(format!("{}/desk/node", node.url())).await;
    assert!(for_page.contains(r#""isReady":true"#), "{for_page}");
    assert_eq!(fetch(format!("{}/readyz", node.url())).await, "ready\n200");
    let for_kubernetes = format!("https://{metrics}/readyz?exclude=certificate");
    assert_eq!(fetch(for_kubernetes).await, "ready\n200");

    // A certificate is valid to the end of its last second.
    for args in [&["cluster", "status"][..], &["doctor"]] {
        let run = async || certs.run_cli(&node.url(), args).await;
        let names_cause = |output: &Output| err(output).contains("its certificate has expired");
        let output = repeat_until(run, names_cause).await;
        assert!(names_cause(&output), "{}", err(&output));
    }

    install(LIFETIME * 1_000);
    node.wait_for_log(logged, &["this node is ready"]).await;
    assert!(ask_readiness().await.ends_with("200"));
}
