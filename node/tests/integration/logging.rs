//! Tests that a running node's log filter can be changed, and reverts automatically.

use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{ToMillis as _, to_nonzero_duration};
use tonic::Code;
use tonic::transport::Channel;
use tonic_types::StatusExt as _;

use crate::cluster::{spawn_node, wait_until};

/// The message logged on each filter change, if the new filter allows it.
const CHANGED: &str = "log filter changed by an operator";

async fn set_filter(
    admin: &mut AdminServiceClient<Channel>,
    filter: &str,
    for_ms: u32,
) -> LogFilter {
    let filter = filter.to_owned();
    let set = admin.set_log_filter(SetLogFilterRequest {
        filter,
        duration: to_nonzero_duration(u64::from(for_ms)),
    });
    set.await
        .expect("set")
        .into_inner()
        .log_filter
        .expect("present")
}

#[tokio::test]
async fn log_filter_changes_at_runtime_and_reverts() {
    let dir = tempfile::tempdir().expect("a directory");
    let ports = meridian_local_cluster::free_ports(2).expect("ports");
    let node = spawn_node(dir.path(), 1, ports[0], ports[1], &[]);
    let admin = AdminServiceClient::new(node.channel.clone());
    let now = async || {
        let result = admin.clone().get_log_filter(GetLogFilterRequest {}).await;
        result
            .ok()
            .and_then(|response| response.into_inner().log_filter)
    };
    wait_until("the node answers", async || now().await.is_some()).await;
    let usual = now().await.expect("a filter");
    assert_eq!(usual.expires_in, None);
    let mut admin = admin.clone();
    let count_logged = || node.log().matches(CHANGED).count();
    assert!(!node.log().contains('\u{1b}'), "{}", node.log());

    let off = set_filter(&mut admin, "off", 60_000).await;
    assert_eq!(off.filter, format!("{},off", usual.filter));
    assert!(
        (1..=60_000).contains(&off.expires_in.to_millis()),
        "{off:?}"
    );
    assert_eq!(count_logged(), 0, "logging was off during the change");
    assert_eq!(set_filter(&mut admin, "", 0).await, usual);
    wait_until("the change is logged", async || count_logged() == 1).await;

    let more = set_filter(&mut admin, "meridian_node=debug", 1).await;
    assert!(more.filter.ends_with("meridian_node=debug"), "{more:?}");
    wait_until("the filter reverts", async || {
        now().await.as_ref() == Some(&usual)
    })
    .await;

    for (filter, for_ms, field) in [
        ("debugg", 0, "filter"),
        ("debug", 90_000_000_u32, "duration"),
    ] {
        let filter = filter.to_owned();
        let rejected = admin
            .set_log_filter(SetLogFilterRequest {
                filter,
                duration: to_nonzero_duration(u64::from(for_ms)),
            })
            .await;
        let rejected = rejected.expect_err("it is wrong");
        assert_eq!(rejected.code(), Code::InvalidArgument);
        let details = rejected.get_error_details();
        let violations = &details.bad_request().expect("a field").field_violations;
        assert_eq!(violations[0].field, field);
    }
    assert_eq!(now().await, Some(usual));
}
