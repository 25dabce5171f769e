//! Tests the list of sessions, their idle limit, borrowed links, and the audit of sign-ins.

use meridian_core::model::account::{AccountChange, AccountRole};
use meridian_core::model::session::{LINK_SESSION_IDLE_MS, SESSION_IDLE_MS};
use meridian_identity::credentials::sign_in_links::format_link;

use super::sessions::{is_valid, open_stream, sign_in, wait_for_error};
use super::*;
use crate::browser::Browser;

const FLAGS: &[&str] = &["--calls-per-second=1000"];
const LIST: &str = "AccountService/ListSessions";
const END: &str = "AccountService/EndSession";

/// Calls a method with a new request id.
async fn write(
    fixture: &AuthFixture,
    token: &str,
    method: &str,
    body: Value,
) -> Result<Value, String> {
    let id = uuid::Uuid::now_v7().to_string();
    let caller = fixture.json_caller(token, json!({"requestId": id}));
    caller.try_call(method, body).await
}

/// Waits until a person has this many sessions, and returns them as `token` sees them.
async fn wait_sessions(fixture: &AuthFixture, token: &str, name: &str, count: usize) -> Value {
    let driver = fixture.node.driver();
    wait_until("the sessions are recorded", async || {
        let now = driver.now();
        driver.state().list_sessions(name, now).len() == count
    })
    .await;

    let caller = fixture.json_caller(token, json!({}));
    caller.call_ok(LIST, json!({"name": name})).await["sessions"].take()
}

async fn read_audit(fixture: &AuthFixture) -> String {
    let auditor = fixture.json_caller("auditor", json!({}));
    let audit = auditor.call_ok("AccessService/ListAuditRecords", json!({}));
    audit.await.to_string()
}

/// Adds or changes an agent. `key` is that of the editor.
async fn put_agent(fixture: &AuthFixture, key: &str, id: &str, queues: &[&str]) {
    let version = fixture.node.driver().state().meta().version;
    let agent = json!({
        "id": id, "name": id, "region": "eu", "queues": queues, "capacity": 1,
        "languages": [{"language": "en", "level": "LANGUAGE_LEVEL_NATIVE"}],
    });
    let edit = json!({"ifVersion": version, "agents": [agent]});
    let edited = write(fixture, key, "RosterService/EditRoster", edit).await;
    edited.expect("an agent");
}

async fn create_link(fixture: &AuthFixture, key: &str, request: Value) {
    let created = write(fixture, key, "AccountService/CreateSignInLink", request).await;
    created.expect("a link");
}

/// Signs in with a person's open link, and returns the session.
async fn redeem_link(fixture: &AuthFixture, name: &str) -> String {
    let driver = fixture.node.driver();
    let now = driver.now();
    let link = format_link("", name, &driver.state(), now).expect("an open link");
    let bearer = link.replace("/desk#link=", "Bearer ");

    let mut browser = Browser::new(fixture.node.listen)
        .with_header("authorization", &bearer)
        .with_header("user-agent", "Mozilla/5.0 (X11; Linux) Firefox/140.0");
    assert_eq!(browser.post("/desk/link", "").await.status(), 204);
    browser.cookies["__Host-desk"].clone()
}

/// Lets Sara add a person with an address of her choice, and returns her session in their name.
async fn borrow_link(fixture: &AuthFixture, name: &str) -> String {
    put_agent(fixture, "of-sara", name, &["q"]).await;
    let request = json!({"name": name, "email": format!("{name}@example.com")});
    create_link(fixture, "of-sara", request).await;

    let session = redeem_link(fixture, name).await;
    assert!(is_valid(fixture, &session).await);
    session
}

fn find_address(fixture: &AuthFixture, name: &str) -> Option<String> {
    fixture.node.driver().state().accounts()[name].email.clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_and_an_operator_see_sessions_and_end_one() {
    let fixture = AuthFixture::new(FLAGS).await;
    let (_, by_key) = sign_in(&fixture, "of-anna").await;
    wait_sessions(&fixture, "operator", "anna", 1).await;
    create_link(&fixture, "operator", json!({"name": "anna"})).await;
    let by_link = redeem_link(&fixture, "anna").await;

    let own = wait_sessions(&fixture, &by_link, "anna", 2).await;
    assert_eq!(own[0]["method"], "operator_link");
    assert_eq!(own[0]["browser"], "Firefox, Linux");
    assert_eq!(own[0]["current"], true);
    assert_eq!(own[1]["apiKeyId"], "of-anna");
    assert_ne!(own[1]["current"], true);

    let name_session = |at: usize| json!({"name": "anna", "sessionId": own[at]["sessionId"]});
    fixture.put_key("of-bo", AccessRole::Agent, "bruno").await;
    for key in ["of-bo", "agent", "supervisor"] {
        let caller = fixture.json_caller(key, json!({}));
        for request in [json!({"name": "anna"}), json!({"everybody": true})] {
            assert_eq!(caller.call_rejected(LIST, request).await, DENIED);
        }
    }
    for key in ["of-bo", "agent", "supervisor", "auditor"] {
        let ended = write(&fixture, key, END, name_session(0)).await;
        assert_eq!(ended.unwrap_err(), DENIED);
    }

    for (caller, at, session) in [(by_link.as_str(), 1, &by_key), ("operator", 0, &by_link)] {
        let stream = open_stream(&fixture, session).await;
        write(&fixture, caller, END, name_session(at))
            .await
            .unwrap();
        assert_eq!(wait_for_error(stream).await, Code::Unauthenticated);
        assert!(!is_valid(&fixture, session).await);
    }
    wait_sessions(&fixture, "auditor", "anna", 0).await;

    let audit = read_audit(&fixture).await;
    assert!(audit.contains("signed 'anna' in by key 'of-anna'"));
    assert!(audit.contains("signed 'anna' in by link"));
    assert_eq!(audit.matches("ended session").count(), 2, "{audit}");
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_reported_use_keeps_a_session_from_going_idle() {
    let fixture = AuthFixture::new(FLAGS).await;
    let driver = fixture.node.driver();
    let (mut desk, used) = sign_in(&fixture, "of-anna").await;
    let (_, forgotten) = sign_in(&fixture, "of-anna").await;
    create_link(&fixture, "operator", json!({"name": "bruno"})).await;
    let by_link = redeem_link(&fixture, "bruno").await;
    wait_sessions(&fixture, "operator", "anna", 2).await;

    let half = SESSION_IDLE_MS.as_millis() / 2;
    fixture.skip_time(half).await;
    assert!(is_valid(&fixture, &forgotten).await);
    let stream = open_stream(&fixture, &forgotten).await;
    let before = driver.now();
    assert_eq!(desk.post("/desk/activity", "").await.status(), 204);
    wait_until("the use is recorded", async || {
        let state = driver.state();
        let mut sessions = state.accounts()["anna"].sessions.iter();
        sessions.any(|session| session.used_at >= Some(before))
    })
    .await;

    fixture.skip_time(half).await;
    assert!(is_valid(&fixture, &used).await);
    assert!(!is_valid(&fixture, &forgotten).await);
    // A new key makes the stream check its session before its timer does.
    fixture.put_key("any", AccessRole::Agent, "").await;
    assert_eq!(wait_for_error(stream).await, Code::Unauthenticated);

    assert!(is_valid(&fixture, &by_link).await);
    fixture.skip_time(LINK_SESSION_IDLE_MS.as_millis()).await;
    assert!(!is_valid(&fixture, &by_link).await);

    let id = driver.state().accounts()["bruno"].sessions[0].id.clone();
    let revival = Command::ChangeAccount {
        name: "bruno".into(),
        change: AccountChange::UseSession(id),
    };
    assert!(driver.write_as_node(revival).await.is_err());
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_supervisor_loses_the_session_of_a_person_whom_they_added() {
    let fixture = AuthFixture::with_bank(FLAGS).await;
    for name in ["sara", "sam"] {
        let id = format!("of-{name}");
        fixture.put_key(&id, AccessRole::Supervisor, name).await;
    }

    // The person signs in with an operator's link. A second one leaves the first as it is.
    let borrowed = borrow_link(&fixture, "zoe").await;
    let stream = open_stream(&fixture, &borrowed).await;
    create_link(&fixture, "operator", json!({"name": "zoe"})).await;
    assert_eq!(find_address(&fixture, "zoe"), None);
    let own = redeem_link(&fixture, "zoe").await;
    assert_eq!(wait_for_error(stream).await, Code::Unauthenticated);
    create_link(&fixture, "operator", json!({"name": "zoe"})).await;
    redeem_link(&fixture, "zoe").await;
    put_agent(&fixture, "operator", "zoe", &["q", "bank"]).await;
    assert!(is_valid(&fixture, &own).await);

    // The person signs in with a key.
    let borrowed = borrow_link(&fixture, "kai").await;
    let stream = open_stream(&fixture, &borrowed).await;
    fixture.put_key("of-kai", AccessRole::Agent, "kai").await;
    sign_in(&fixture, "of-kai").await;
    assert_eq!(wait_for_error(stream).await, Code::Unauthenticated);
    assert_eq!(find_address(&fixture, "kai"), None);

    // The person never signs in, and joins a restricted queue.
    let borrowed = borrow_link(&fixture, "ida").await;
    let stream = open_stream(&fixture, &borrowed).await;
    put_agent(&fixture, "of-sam", "ida", &["q", "bank"]).await;
    assert_eq!(wait_for_error(stream).await, Code::Unauthenticated);
    assert_eq!(find_address(&fixture, "ida"), None);

    // The person never signs in, and gets a higher role.
    let borrowed = borrow_link(&fixture, "max").await;
    let promotion = json!({"name": "max", "role": "supervisor"});
    create_link(&fixture, "operator", promotion).await;
    assert!(!is_valid(&fixture, &borrowed).await);
    assert_eq!(find_address(&fixture, "max"), None);

    // An operator has confirmed the address.
    let borrowed = borrow_link(&fixture, "eva").await;
    let confirmation = json!({"name": "eva", "email": "eva@example.com"});
    create_link(&fixture, "operator", confirmation).await;
    put_agent(&fixture, "operator", "eva", &["bank"]).await;
    assert!(!is_valid(&fixture, &borrowed).await);
    assert!(find_address(&fixture, "eva").is_some());

    // Sara keeps the link for later. Sam may read the queue himself, so his link stays.
    for (key, name, is_kept) in [("of-sara", "lea", false), ("of-sam", "tom", true)] {
        put_agent(&fixture, key, name, &["q"]).await;
        create_link(&fixture, key, json!({"name": name})).await;
        put_agent(&fixture, "operator", name, &["q", "bank"]).await;
        let link = fixture.node.driver().state().accounts()[name].link;
        assert_eq!(link.is_some(), is_kept, "{name}");
    }

    // The restricted queue begins to overflow into the person's. Sara has made no link for Ole yet.
    let borrowed = borrow_link(&fixture, "uma").await;
    put_agent(&fixture, "of-sara", "ole", &["q"]).await;
    let bank = json!({"id": "bank", "supervisors": ["sam"], "overflow": [{"queue": "q"}]});
    let put = json!({"put": {"queues": [bank]}});
    let applied = write(&fixture, "operator", "AdminService/ApplyConfiguration", put).await;
    applied.expect("an overflow");
    assert!(!is_valid(&fixture, &borrowed).await);
    let ole = fixture.node.driver().state().accounts()["ole"].clone();
    assert!(ole.sponsor.is_none());
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dismissed_supervisor_keeps_no_other_account() {
    let fixture = AuthFixture::new(FLAGS).await;
    let driver = fixture.node.driver();
    fixture
        .put_key("of-sara", AccessRole::Supervisor, "sara")
        .await;
    put_agent(&fixture, "operator", "sara", &["q"]).await;

    let change = |change| Command::ChangeAccount {
        name: "sara".into(),
        change,
    };
    let revoke = |name: &str, session: Option<&str>| Command::RevokeSessions {
        name: name.into(),
        session: session.map(String::from),
    };
    let demotion = AccountChange::CreateLink {
        role: Some(AccountRole::Agent),
        email: None,
        by_operator: true,
    };
    let certificates = Command::RevokeCertificates {
        name: "sara".into(),
        before: driver.now(),
    };

    for (name, command, is_kept) in [
        ("zoe", revoke("sara", Some("1")), true),
        ("kai", revoke("sam", None), true),
        ("ida", revoke("sara", None), false),
        ("max", change(AccountChange::Delete), false),
        ("eva", change(demotion), false),
        ("lea", certificates, false),
    ] {
        let promotion = json!({"name": "sara", "role": "supervisor"});
        create_link(&fixture, "operator", promotion).await;
        let borrowed = borrow_link(&fixture, name).await;

        assert!(driver.write_as_node(command).await.is_ok(), "{name}");
        assert_eq!(is_valid(&fixture, &borrowed).await, is_kept, "{name}");
        assert_eq!(find_address(&fixture, name).is_some(), is_kept, "{name}");
    }
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suspended_address_is_announced_and_works_only_once_it_is_confirmed() {
    let fixture = AuthFixture::with_bank(FLAGS).await;
    fixture
        .put_key("of-sara", AccessRole::Supervisor, "sara")
        .await;
    put_agent(&fixture, "operator", "sara", &["q"]).await;
    borrow_link(&fixture, "ida").await;
    // Zoe has no address, only Sara's link.
    put_agent(&fixture, "of-sara", "zoe", &["q"]).await;
    create_link(&fixture, "of-sara", json!({"name": "zoe"})).await;

    let apply = "AdminService/ApplyConfiguration";
    let bank = json!({"id": "bank", "supervisors": ["sam"], "overflow": [{"queue": "q"}]});
    let overflow = json!({"put": {"queues": [bank]}, "dryRun": true});
    let removal = json!({"removeAgents": ["sara", "zoe"], "dryRun": true});
    for (request, names) in [(overflow, json!(["ida", "zoe"])), (removal, json!(["ida"]))] {
        let preview = write(&fixture, "operator", apply, request).await;
        assert_eq!(preview.expect("a dry run")["losses"][0]["names"], names);
    }

    let sara = json!({"name": "sara"});
    let revoked = write(&fixture, "operator", "AccessService/RevokeSessions", sara).await;
    revoked.expect("a revocation");
    let operator = fixture.json_caller("operator", json!({}));
    let listed = operator.call_ok("AccountService/ListAccounts", json!({}));
    let listed = listed.await;
    let (ida, zoe) = (&listed["accounts"][0], &listed["accounts"][1]);
    assert_eq!(ida["suspendedEmail"], "ida@example.com");
    assert_eq!(ida["formerSupervisor"], "sara");
    assert_eq!(zoe["formerSupervisor"], "sara");
    assert_eq!(find_address(&fixture, "ida"), None);

    // An operator's link ends the suspension, and sets only the address that it is given.
    let confirmation = json!({"name": "ida", "email": ida["suspendedEmail"]});
    create_link(&fixture, "operator", confirmation).await;
    create_link(&fixture, "operator", json!({"name": "zoe"})).await;
    for (name, has_address) in [("ida", true), ("zoe", false)] {
        let account = fixture.node.driver().state().accounts()[name].clone();
        assert_eq!(account.email.is_some(), has_address, "{name}");
        assert_eq!(account.suspended_email, None, "{name}");
    }
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_refused_sign_ins_leaves_few_records_without_its_text() {
    let fixture = AuthFixture::new(FLAGS).await;
    let browser = Browser::new(fixture.node.listen);
    let mut stranger = browser.with_header("authorization", "Bearer mkey.graffiti.secret");

    for (path, record) in [("/desk/sign-in", "1 by key"), ("/desk/link", "1 by link")] {
        assert_eq!(stranger.post(path, "").await.status(), 401);
        wait_until("the refusal is recorded", async || {
            read_audit(&fixture).await.contains(record)
        })
        .await;
    }
    for _ in 0..30 {
        assert_eq!(stranger.post("/wall/sign-in", "").await.status(), 401);
    }
    sign_in(&fixture, "of-anna").await;
    wait_sessions(&fixture, "operator", "anna", 1).await;

    let audit = read_audit(&fixture).await;
    assert!(audit.matches("refused sign-ins").count() <= 5, "{audit}");
    assert!(!audit.contains("graffiti"), "{audit}");
    fixture.node.stop().await;
}
