//! Tests the end of the sessions that begin with a key.

use meridian_identity::credentials::sessions::{SESSION_MS, SESSION_PREFIX, StaffSession};
use meridian_identity::credentials::tokens::sign_value;
use meridian_proto::livechat::v1::page_service_client::PageServiceClient;

use super::*;
use crate::browser::Browser;

const WHO_AM_I: &str = "/livechat.v1.PageService/WhoAmI";

/// Presents a key at `path`, and returns the response's text.
async fn present_key(browser: &mut Browser, path: &str, key: &str) -> String {
    let mut tab = browser.with_header("authorization", &format!("Bearer mkey.{key}.secret"));
    let response = tab.post(path, "").await;
    assert!(response.status().is_success(), "{response:?}");

    browser.cookies = tab.cookies;
    response.text().await.unwrap()
}

/// Returns a browser that has signed in, and a copy of its session.
pub(super) async fn sign_in(fixture: &AuthFixture, key: &str) -> (Browser, String) {
    let mut browser = Browser::new(fixture.node.listen);
    present_key(&mut browser, "/desk/sign-in", key).await;

    let session = browser.cookies["__Host-desk"].clone();
    (browser, session)
}

pub(super) async fn open_stream(fixture: &AuthFixture, session: &str) -> Streaming<Wallboard> {
    let request = with_token(WatchWallboardRequest::default(), Some(session));
    let mut client = PageServiceClient::new(fixture.channel.clone());
    client.watch_wallboard(request).await.unwrap().into_inner()
}

pub(super) async fn wait_for_error(mut stream: Streaming<Wallboard>) -> Code {
    let ended = async {
        loop {
            match stream.message().await {
                Ok(update) => assert!(update.is_some()),
                Err(status) => return status.code(),
            }
        }
    };
    timeout(TIMEOUT, ended).await.expect("the stream ends")
}

pub(super) async fn is_valid(fixture: &AuthFixture, session: &str) -> bool {
    fixture.call_status(WHO_AM_I, Some(session)).await == Code::Ok
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_out_ends_one_session_and_revoking_all_of_one_person() {
    let fixture = AuthFixture::new(&[]).await;
    fixture
        .put_key("of-bruno", AccessRole::Agent, "bruno")
        .await;
    let (mut laptop, first) = sign_in(&fixture, "of-anna").await;
    let (_, second) = sign_in(&fixture, "of-anna").await;
    let (_, colleague) = sign_in(&fixture, "of-bruno").await;

    let stream = open_stream(&fixture, &first).await;
    assert_eq!(laptop.post("/desk/sign-out", "").await.status(), 204);
    assert_eq!(wait_for_error(stream).await, Code::Unauthenticated);
    assert!(!is_valid(&fixture, &first).await);

    let stream = open_stream(&fixture, &second).await;
    let operator = fixture.json_caller("operator", json!({"requestId": "revoke"}));
    let revoked = operator.call_ok("AccessService/RevokeSessions", json!({"name": "anna"}));
    assert_eq!(
        revoked.await,
        json!({"apiKeyIds": ["of-anna"], "known": true})
    );
    assert_eq!(wait_for_error(stream).await, Code::Unauthenticated);
    assert!(!is_valid(&fixture, &second).await);
    assert!(is_valid(&fixture, &colleague).await);

    let (_, third) = sign_in(&fixture, "of-anna").await;
    assert!(is_valid(&fixture, &third).await);
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_lasts_one_shift_and_no_longer_than_its_key() {
    let fixture = AuthFixture::new(&[]).await;
    let driver = fixture.node.driver();
    let (_, session) = sign_in(&fixture, "of-anna").await;
    let (_, deleted) = sign_in(&fixture, "auditor").await;

    let delete = Command::RemoveApiKey {
        id: "auditor".into(),
    };
    driver.write_as_node(delete).await.unwrap();
    assert!(!is_valid(&fixture, &deleted).await);

    let now = driver.now();
    let claims = StaffSession::verify(&session, &driver.state(), now).unwrap();
    for (lifetime, is_accepted) in [(SESSION_MS, true), (2 * SESSION_MS, false)] {
        let signed = sign_value(SESSION_PREFIX, &claims, &driver.state(), now + lifetime);
        assert_eq!(is_valid(&fixture, &signed.unwrap()).await, is_accepted);
    }

    fixture.skip_time(SESSION_MS.as_millis()).await;
    assert!(!is_valid(&fixture, &session).await);
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link_replaces_no_session_unasked() {
    const BY_LINK: &str = "/desk/sign-in?keep-session";
    let fixture = AuthFixture::new(&[]).await;
    fixture
        .put_key("of-bruno", AccessRole::Agent, "bruno")
        .await;
    let (mut browser, session) = sign_in(&fixture, "of-anna").await;

    assert_eq!(present_key(&mut browser, BY_LINK, "of-anna").await, "");
    let question = present_key(&mut browser, BY_LINK, "of-bruno").await;
    assert_eq!(
        question,
        json!({"current": "anna", "next": "bruno"}).to_string()
    );
    assert_eq!(browser.cookies["__Host-desk"], session);

    let stream = open_stream(&fixture, &session).await;
    present_key(&mut browser, "/desk/sign-in", "of-bruno").await;
    assert_eq!(wait_for_error(stream).await, Code::Unauthenticated);
    let me = browser.call("desk", "PageService/WhoAmI", json!({})).await;
    assert_eq!(me["agentId"], "bruno");
    fixture.node.stop().await;
}
