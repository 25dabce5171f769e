//! Tests that the desk learns the caller's real rights over links and queues, and the names.

use meridian_proto::livechat::v1::account_service_client::AccountServiceClient;
use meridian_proto::livechat::v1::page_service_client::PageServiceClient;
use meridian_proto::livechat::v1::roster_service_client::RosterServiceClient;
use meridian_proto::livechat::v1::set_emergency_close_request::Target;

use super::*;

/// Sara and Sven supervise `q`, but not `legal`.
const SARA: Option<&str> = Some("of-sara");
const SVEN: Option<&str> = Some("of-sven");
const OPERATOR: Option<&str> = Some("operator");

#[tokio::test(flavor = "multi_thread")]
async fn the_desk_learns_what_its_user_may_do() {
    let fixture = AuthFixture::new(&["--calls-per-second=1000"]).await;
    for name in ["sara", "sven"] {
        let id = format!("of-{name}");
        fixture.put_key(&id, AccessRole::Supervisor, name).await;
    }
    add_legal_queue(&fixture).await;

    check_newcomers(&fixture).await;
    check_operator_takes_over(&fixture).await;
    check_queue_rights(&fixture).await;
    check_names(&fixture).await;
    fixture.node.stop().await;
}

async fn add_legal_queue(fixture: &AuthFixture) {
    let legal = Queue {
        id: "legal".into(),
        name: "Legal matters".into(),
        supervisors: vec!["judge".into()],
        ..Default::default()
    };
    let team = Team {
        id: "night".into(),
        name: "Nina's team".into(),
        ..Default::default()
    };
    let request = ApplyConfigurationRequest {
        request_id: "legal".into(),
        put: Some(Configuration {
            queues: vec![legal],
            teams: vec![team],
            ..Default::default()
        }),
        ..Default::default()
    };

    let mut client = AdminServiceClient::new(fixture.channel.clone());
    client
        .apply_configuration(with_token(request, OPERATOR))
        .await
        .unwrap();
}

async fn add_person_as_sara(fixture: &AuthFixture, id: &str) {
    let mut client = RosterServiceClient::new(fixture.channel.clone());
    let roster = client.get_roster(with_token(GetRosterRequest {}, SARA));
    let roster = roster.await.unwrap().into_inner();

    let request = EditRosterRequest {
        request_id: format!("add-{id}"),
        if_version: roster.version,
        agents: vec![Agent {
            id: id.into(),
            ..roster.agents[0].clone()
        }],
        ..Default::default()
    };
    client.edit_roster(with_token(request, SARA)).await.unwrap();
}

async fn list_newcomers(fixture: &AuthFixture, key: Option<&str>) -> Vec<String> {
    let mut client = AccountServiceClient::new(fixture.channel.clone());
    let listed = client.list_accounts(with_token(ListAccountsRequest {}, key));
    listed.await.unwrap().into_inner().newcomers
}

/// Sets a person's address and role, and returns their link.
async fn create_link(
    fixture: &AuthFixture,
    key: Option<&str>,
    name: &str,
    role: &str,
) -> Result<String, Code> {
    let request = CreateSignInLinkRequest {
        request_id: fixture.node.driver().new_id(),
        name: name.into(),
        email: format!("{name}@example.com"),
        role: role.into(),
        // A name in the request must not make the caller a sponsor.
        actor: "sara".into(),
    };

    let mut client = AccountServiceClient::new(fixture.channel.clone());
    let response = client.create_sign_in_link(with_token(request, key)).await;
    let response = response.map_err(|status| status.code())?;
    Ok(response.into_inner().link)
}

async fn check_newcomers(fixture: &AuthFixture) {
    add_person_as_sara(fixture, "nina").await;
    // An operator's key has this name.
    add_person_as_sara(fixture, "operator").await;
    assert_eq!(list_newcomers(fixture, SARA).await, ["nina"]);
    assert!(list_newcomers(fixture, SVEN).await.is_empty());

    for (key, name, role) in [
        (SARA, "bruno", ""),
        (SARA, "operator", ""),
        (SARA, "nina", "supervisor"),
        (SVEN, "nina", ""),
        (Some("of-anna"), "anna", ""),
    ] {
        let denied = create_link(fixture, key, name, role).await;
        assert_eq!(denied, Err(Code::PermissionDenied), "{key:?} for {name}");
    }
    let link = create_link(fixture, SARA, "nina", "").await.unwrap();
    assert!(link.contains("#link="), "{link}");
}

async fn check_operator_takes_over(fixture: &AuthFixture) {
    let link = create_link(fixture, OPERATOR, "nina", "supervisor").await;
    assert!(link.unwrap().contains("#link="));

    assert!(list_newcomers(fixture, SARA).await.is_empty());
    let denied = create_link(fixture, SARA, "nina", "").await;
    assert_eq!(denied, Err(Code::PermissionDenied));

    let mut client = AccessServiceClient::new(fixture.channel.clone());
    let request = with_token(ListAuditRecordsRequest::default(), OPERATOR);
    let records = client.list_audit_records(request).await.unwrap();
    let last = records.into_inner().records.pop().unwrap();
    assert_eq!(last.actor, "operator:operator");
    assert!(
        last.action
            .starts_with("gave 'nina' a sign-in link as supervisor"),
        "{last:?}"
    );
}

async fn read_desk(fixture: &AuthFixture, key: Option<&str>) -> GetDeskResponse {
    let mut client = PageServiceClient::new(fixture.channel.clone());
    let desk = client.get_desk(with_token(GetDeskRequest::default(), key));
    desk.await.unwrap().into_inner()
}

/// Returns `supervised` and `may_close` of the queues `legal` and `q`.
async fn list_rights(fixture: &AuthFixture, key: Option<&str>) -> Vec<(bool, bool)> {
    let queues = read_desk(fixture, key).await.queues.into_iter();
    queues.map(|q| (q.supervised, q.may_close)).collect()
}

async fn check_queue_rights(fixture: &AuthFixture) {
    let none = (false, false);
    assert_eq!(list_rights(fixture, Some("of-anna")).await, [none, none]);
    assert_eq!(list_rights(fixture, SARA).await, [none, (true, true)]);

    let close = SetEmergencyCloseRequest {
        request_id: "close".into(),
        target: Some(Target::QueueId("q".into())),
        ..Default::default()
    };
    let mut client = AdminServiceClient::new(fixture.channel.clone());
    let closed = client.set_emergency_close(with_token(close, OPERATOR));
    closed.await.unwrap();

    assert_eq!(list_rights(fixture, SARA).await, [none, (true, false)]);
    assert_eq!(list_rights(fixture, OPERATOR).await, [(true, true); 2]);
}

async fn check_names(fixture: &AuthFixture) {
    let mut names = read_desk(fixture, Some("of-anna")).await.names.unwrap();
    assert_eq!(Vec::from_iter(names.queues.values()), ["Legal matters"]);
    assert_eq!(names.teams["night"], "Nina's team");

    let mut client = PageServiceClient::new(fixture.channel.clone());
    let request = with_token(WatchWallboardRequest::default(), Some("wallboard"));
    let mut boards = client.watch_wallboard(request).await.unwrap().into_inner();
    let board = boards.message().await.unwrap().unwrap();

    names.teams.clear();
    assert_eq!(board.names, Some(names));
}
