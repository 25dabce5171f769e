//! Tests the anonymous calls about invitations, and their report.

use super::*;
use crate::browser::Browser;

const WEBSITE: &str = "https://shop.example";
const DRAW: &str = "action=draw&rule=cart&languages=en-GB";

/// Applies the widget `shop` with one rule, and the widget `blog` without any.
async fn apply_widgets(
    fixture: &AuthFixture,
    uninvited: u32,
    mut rule: Value,
) -> Result<Value, String> {
    rule["id"] = json!("cart");
    rule["texts"] =
        json!([{"language": "en", "text": "Questions?"}, {"language": "de", "text": "Fragen?"}]);
    let widgets = json!([
        {"id": "shop", "origins": [WEBSITE], "queues": ["q"], "invitations": [rule], "uninvitedShare": uninvited},
        {"id": "blog", "origins": [WEBSITE], "queues": ["q"]},
    ]);

    let put = json!({"workspace": {"name": "test", "widgets": widgets}});
    let request = json!({"requestId": fixture.node.driver().new_id()});
    let operator = fixture.json_caller("operator", request);
    operator
        .try_call("AdminService/ApplyConfiguration", json!({"put": put}))
        .await
}

/// Imports a module below `/embed/`, as a page of `origin` would.
async fn import_from(fixture: &AuthFixture, origin: &str, path: &str) -> Value {
    let browser = Browser::new(fixture.node.listen).with_header("sec-fetch-site", "cross-site");
    let mut browser = browser.with_header("origin", origin);

    let response = browser.get(&format!("/embed/{path}")).await;
    let module = response.text().await.expect("a body");
    let value = module.strip_prefix("export default ").expect(&module);
    serde_json::from_str(value).expect("JSON")
}

async fn call_shop(fixture: &AuthFixture, query: &str) -> Value {
    import_from(fixture, WEBSITE, &format!("shop/invitation?{query}")).await
}

fn format_outcome(action: &str, draw: &Value) -> String {
    format!(
        "action={action}&token={}",
        draw["token"].as_str().expect("a token")
    )
}

async fn read_figures(fixture: &AuthFixture) -> Value {
    let auditor = fixture.json_caller("auditor", json!({}));
    let report = auditor
        .call_ok("InvitationService/GetInvitationReport", json!({}))
        .await;
    report["rules"][0].clone()
}

async fn check_settings(fixture: &AuthFixture) {
    for rule in [
        json!({"queue": "bank"}),
        json!({"pages": ["pricing"]}),
        json!({"pages": ["https://shop.example/pricing"]}),
    ] {
        let applied = apply_widgets(fixture, 0, rule).await;
        assert_eq!(applied, Err("INVALID_FIELD".to_owned()));
    }
    apply_widgets(fixture, 0, json!({})).await.expect("widgets");

    let shop = import_from(fixture, WEBSITE, "shop/launcher").await;
    assert_eq!(shop["invitations"]["rules"][0]["afterMs"], 30_000);
    let blog = import_from(fixture, WEBSITE, "blog/launcher").await;
    assert!(blog["invitations"].is_null(), "{blog}");
}

/// Sends outcomes that must not count.
async fn check_forgeries(fixture: &AuthFixture, draw: &Value) {
    let convert = format_outcome("convert", draw);
    let forged = convert.replace("minvited.", "minvited.W");

    for (origin, path, code) in [
        (
            WEBSITE,
            format!("shop/invitation?{forged}"),
            "invalid_argument",
        ),
        (
            WEBSITE,
            format!("blog/invitation?{convert}"),
            "invalid_argument",
        ),
        (
            "https://evil.example",
            format!("shop/invitation?{convert}"),
            "permission_denied",
        ),
        ("", format!("shop/invitation?{DRAW}"), "permission_denied"),
    ] {
        assert_eq!(
            import_from(fixture, origin, &path).await["code"],
            code,
            "{path}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invitations_need_a_free_speaker_and_resist_inflation() {
    let fixture = AuthFixture::with_bank(&[]).await;
    check_settings(&fixture).await;

    let _robo = fixture.log_in("robo").await;
    assert_eq!(call_shop(&fixture, DRAW).await["result"], "later");
    let mut anna = fixture.log_in("anna").await;
    for (language, result) in [("de", "later"), ("ja", "unsuitable")] {
        let draw = call_shop(&fixture, &DRAW.replace("en-GB", language)).await;
        assert_eq!(draw["result"], result);
    }

    // Neither draws nor outcomes write an event by themselves.
    let last_event = || fixture.node.driver().state().meta().last_event;
    let before = last_event();
    let buyer = call_shop(&fixture, DRAW).await;
    let talker = call_shop(&fixture, DRAW).await;
    assert_eq!(talker["text"], "Questions?");
    for action in ["check", "decline", "decline", "convert", "convert"] {
        let answer = call_shop(&fixture, &format_outcome(action, &buyer)).await;
        assert_eq!(answer["result"], "ok");
    }
    check_forgeries(&fixture, &talker).await;
    assert_eq!(last_event(), before);

    apply_widgets(&fixture, 100, json!({}))
        .await
        .expect("widgets");
    let uninvited = call_shop(&fixture, DRAW).await;
    assert_eq!(uninvited["result"], "uninvited");
    call_shop(&fixture, &format_outcome("convert", &uninvited)).await;
    for _ in 0..30 {
        call_shop(&fixture, DRAW).await;
    }

    // The chat goes to Anna, although a bot is free.
    let start = json!({
        "requestId": uuid::Uuid::now_v7().to_string(),
        "queueId": "q",
        "topic": "Yes",
        "invitationToken": talker["token"],
    });
    let mut widget = Browser::new(fixture.node.listen);
    let started = widget
        .call("embed/shop", "VisitorService/StartChat", start)
        .await;
    assert_eq!(started["chat"]["invitation"], "Questions?", "{started}");
    assert_eq!(anna.accept_offer(&fixture).await.invitation, "Questions?");
    let check = call_shop(&fixture, &format_outcome("check", &buyer)).await;
    assert_eq!(check["result"], "later");

    // One address adds at most 20 visitors in an hour.
    let figures = read_figures(&fixture).await;
    for (pointer, count) in [
        ("/invited/visitors", 2),
        ("/invited/conversions", 1),
        ("/uninvited/visitors", 18),
        ("/uninvited/conversions", 1),
        ("/chats", 1),
        ("/declined", 1),
    ] {
        assert_eq!(
            figures.pointer(pointer),
            Some(&json!(count)),
            "{pointer} of {figures}"
        );
    }
    assert_eq!(read_figures(&fixture).await, figures);
}
