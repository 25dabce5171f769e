//! What a real node logs is changed while it runs, and goes back by itself.

#[allow(dead_code)] // each test uses its part
mod cluster;

use cluster::{node, until};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::*;
use tonic::Code;
use tonic::transport::Channel;
use tonic_types::StatusExt as _;

/// What is logged whenever the level is changed, if it lets that through.
const CHANGED: &str = "log filter changed by an operator";

async fn set(admin: &mut AdminServiceClient<Channel>, filter: &str, for_ms: u32) -> LogFilter {
    let filter = filter.to_owned();
    let set = admin.set_log_filter(SetLogFilterRequest { filter, for_ms });
    set.await.expect("set").into_inner().logged.expect("it")
}

#[tokio::test]
async fn a_level_is_changed_live_and_goes_back_by_itself() {
    let dir = tempfile::tempdir().expect("a directory");
    let ports = meridian_cluster::free_ports(2).expect("ports");
    let node = node(dir.path(), 1, ports[0], ports[1], &[]);
    let admin = AdminServiceClient::new(node.channel.clone());
    let now = async || {
        let asked = admin.clone().get_log_filter(GetLogFilterRequest {}).await;
        asked.ok().and_then(|told| told.into_inner().logged)
    };
    until("the node answers", async || now().await.is_some()).await;
    let usual = now().await.expect("a filter");
    assert_eq!(usual.for_ms, 0);
    let mut admin = admin.clone();
    let told = || node.log().matches(CHANGED).count();
    assert!(!node.log().contains('\u{1b}'), "{}", node.log());

    let off = set(&mut admin, "off", 60_000).await;
    assert_eq!(off.filter, format!("{},off", usual.filter));
    assert!((1..=60_000).contains(&off.for_ms), "{off:?}");
    assert_eq!(told(), 0, "it was off when that was to be told");
    assert_eq!(set(&mut admin, "", 0).await, usual);
    until("it is told", async || told() == 1).await;

    let more = set(&mut admin, "meridian_node=debug", 1).await;
    assert!(more.filter.ends_with("meridian_node=debug"), "{more:?}");
    until("it goes back", async || {
        now().await.as_ref() == Some(&usual)
    })
    .await;

    for (filter, for_ms, field) in [("debugg", 0, "filter"), ("debug", 90_000_000, "for_ms")] {
        let filter = filter.to_owned();
        let refused = admin
            .set_log_filter(SetLogFilterRequest { filter, for_ms })
            .await;
        let refused = refused.expect_err("it is wrong");
        assert_eq!(refused.code(), Code::InvalidArgument);
        let details = refused.get_error_details();
        let violations = &details.bad_request().expect("a field").field_violations;
        assert_eq!(violations[0].field, field);
    }
    assert_eq!(now().await, Some(usual));
}
