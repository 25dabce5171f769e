//! Tests the cookies of the pages, and the rights of a widget's visitors.

use aws_lc_rs::encoding::AsDer as _;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode, get_current_timestamp};
use serde_json::{Value, json};

use super::{AuthFixture, chat_request};
use crate::browser::{Browser, header_text};

const SHOP: &str = "embed/shop";
const START: &str = "VisitorService/StartChat";

pub(super) struct WebsiteKey(EcdsaKeyPair);

impl WebsiteKey {
    pub(super) fn generate() -> Self {
        Self(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap())
    }

    pub(super) fn public_pem(&self) -> String {
        let der = STANDARD.encode(self.0.public_key().as_der().unwrap().as_ref());
        format!("-----BEGIN PUBLIC KEY-----\n{der}\n-----END PUBLIC KEY-----\n")
    }

    /// Signs valid claims, with one replaced.
    fn sign_with(&self, claim: &str, value: impl Into<Value>) -> String {
        let mut claims = valid_claims();
        claims[claim] = value.into();
        self.sign(&claims)
    }

    pub(super) fn sign(&self, claims: &Value) -> String {
        let key = EncodingKey::from_ec_der(self.0.to_pkcs8v1().unwrap().as_ref());
        encode(&Header::new(Algorithm::ES256), claims, &key).unwrap()
    }
}

fn valid_claims() -> Value {
    json!({"sub": "jo", "aud": "shop", "exp": get_current_timestamp() + 86_400})
}

fn with_key(browser: &Browser, id: &str) -> Browser {
    browser.with_header("authorization", &format!("Bearer mkey.{id}.secret"))
}

/// Applies the widget `shop` for queue `sales`, with one more setting.
async fn apply_widget(browser: &Browser, setting: &str, value: Value) -> Value {
    let mut widget =
        json!({"id": "shop", "origins": ["https://SHOP.example:443/"], "queues": ["sales"]});
    widget[setting] = value;
    let put =
        json!({"workspace": {"name": "test", "widgets": [widget]}, "queues": [{"id": "sales"}]});
    let request = json!({"requestId": uuid::Uuid::now_v7().to_string(), "put": put});
    with_key(browser, "operator")
        .call("desk", "AdminService/ApplyConfiguration", request)
        .await
}

fn start_json(name: &str) -> Value {
    json!({"requestId": chat_request(name).request_id, "queueId": "sales"})
}

async fn get_widget(browser: &mut Browser) -> Value {
    browser.call(SHOP, "PageService/GetWidget", json!({})).await
}

#[tokio::test(flavor = "multi_thread")]
async fn staff_cookie_counts_only_on_its_own_page() {
    let fixture = AuthFixture::new(&[]).await;
    let mut browser = Browser::new(fixture.node.listen);
    apply_widget(&browser, "title", json!("Help")).await;
    for (page, key, site, status) in [
        ("desk", "unknown", "same-origin", 401),
        ("desk", "visitor", "same-origin", 403),
        ("desk", "wallboard", "same-origin", 403),
        // This key may act for any agent.
        ("desk", "agent", "same-origin", 403),
        ("desk", "of-anna", "same-site", 403),
        ("wall", "operator", "same-origin", 403),
        ("desk", "of-anna", "same-origin", 204),
        ("wall", "wallboard", "same-origin", 204),
    ] {
        let mut tab = with_key(&browser, key).with_header("sec-fetch-site", site);
        let response = tab.post(&format!("/{page}/sign-in"), "").await;
        assert_eq!(response.status(), status, "{page} {key}");
        match status {
            204 => assert!(header_text(&response, "set-cookie").contains("SameSite=Strict")),
            _ => assert!(tab.cookies.is_empty()),
        }
        browser.cookies = tab.cookies;
    }
    let identify = async |browser: &Browser, page| {
        browser
            .clone()
            .call(page, "PageService/WhoAmI", json!({}))
            .await
    };
    assert_eq!(identify(&browser, "desk").await["agentId"], "anna");
    assert_eq!(identify(&browser, "wall").await["role"], "wallboard");
    assert_eq!(identify(&browser, SHOP).await["code"], "unauthenticated");
    assert_eq!(
        browser
            .post("/livechat.v1.PageService/WhoAmI", "")
            .await
            .status(),
        401
    );
    let foreign = browser
        .call("desk", "PageService/GetDesk", json!({"agentId": "bruno"}))
        .await;
    assert_eq!(foreign["code"], "permission_denied");
    for site in ["same-site", "cross-site", "none", ""] {
        // The origin check passes, as it does for a website in --web-origins.
        let allowed = browser.with_header("origin", &format!("http://{}", browser.node));
        let mut other = allowed.with_header("sec-fetch-site", site);
        assert_eq!(
            identify(&other, "desk").await["code"],
            "unauthenticated",
            "{site}"
        );
        assert_eq!(other.post("/desk/sign-out", "").await.status(), 403);
    }

    let delete = json!({"requestId": "delete", "apiKeyId": "wallboard"});
    with_key(&browser, "operator")
        .call("desk", "AccessService/DeleteApiKey", delete)
        .await;
    assert_eq!(identify(&browser, "wall").await["code"], "unauthenticated");
    for signed_in in [true, false] {
        let session = browser.get("/desk/session").await.text().await.unwrap();
        assert_eq!(session, json!({"signedIn": signed_in}).to_string());
        browser.post("/desk/sign-out", "").await;
    }
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn widget_finds_its_chat_by_a_cookie() {
    let fixture = AuthFixture::new(&[]).await;
    let mut browser = Browser::new(fixture.node.listen);
    let mut stranger = browser.clone();
    assert_eq!(
        browser.call(SHOP, START, start_json("a")).await["code"],
        "not_found"
    );
    apply_widget(&browser, "title", json!("Help")).await;
    assert_eq!(get_widget(&mut browser).await["title"], "Help");
    assert!(browser.cookies.is_empty());
    assert_eq!(
        browser
            .post(&format!("/livechat.v1.{START}"), start_json("a"))
            .await
            .status(),
        401
    );

    let response = browser
        .post(&format!("/{SHOP}/api/livechat.v1.{START}"), start_json("a"))
        .await;
    assert!(header_text(&response, "set-cookie").contains("SameSite=None; Partitioned"));
    assert!(!response.text().await.unwrap().contains("mchat."));
    let id = get_widget(&mut browser).await["chat"]["chatId"].clone();
    assert!(id.is_string());
    // A retry, then a second tab.
    for (request, resumed) in [("a", Value::Null), ("b", json!(true))] {
        let again = browser.call(SHOP, START, start_json(request)).await;
        assert_eq!(
            (&again["chat"]["chatId"], &again["resumed"]),
            (&id, &resumed)
        );
    }
    for method in ["VisitorService/IssueToken", "PageService/GetChatContext"] {
        let denied = browser.call(SHOP, method, json!({"chatId": id})).await;
        assert_eq!(denied["code"], "permission_denied", "{method}");
    }
    for agent in ["anna", "bruno"] {
        let request = json!({"chatId": id, "agentId": agent});
        let denied = with_key(&browser, "of-anna")
            .call("desk", "PageService/GetChatContext", request)
            .await;
        assert_eq!(denied["code"], "permission_denied");
    }

    let leave = async |browser: &mut Browser| {
        browser
            .call(
                SHOP,
                "VisitorService/LeaveChat",
                json!({"requestId": "leave", "chatId": id}),
            )
            .await
    };
    stranger.call(SHOP, START, start_json("c")).await;
    assert_eq!(leave(&mut stranger).await["code"], "permission_denied");
    assert_eq!(
        leave(&mut browser).await["chat"]["phase"],
        "CHAT_PHASE_CLOSED"
    );
    let next =
        json!({"chatId": browser.call(SHOP, START, start_json("d")).await["chat"]["chatId"]});
    let next = with_key(&browser, "operator")
        .call("desk", "SupervisorService/GetChat", next)
        .await;
    assert_eq!(next["chat"]["previousChatId"], id);
    browser.post("/embed/shop/sign-out", "").await;
    assert!(browser.cookies.is_empty());
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn website_token_gives_an_identity_and_no_privileges() {
    let fixture = AuthFixture::new(&["--max-anonymous-waiting=2"]).await;
    let mut browser = Browser::new(fixture.node.listen);
    let [old, key, foreign] = [(); 3].map(|()| WebsiteKey::generate());
    apply_widget(
        &browser,
        "publicKeys",
        json!([old.public_pem(), key.public_pem()]),
    )
    .await;
    let (now, public_secret) = (
        get_current_timestamp(),
        EncodingKey::from_secret(key.0.public_key().as_ref()).unwrap(),
    );
    for (token, problem) in [
        (foreign.sign_with("sub", "jo"), "not signed"),
        (
            encode(&Header::default(), &valid_claims(), &public_secret).unwrap(),
            "not signed",
        ),
        (key.sign_with("aud", "other"), "`aud`"),
        (key.sign_with("aud", ()), "`aud`"),
        (key.sign_with("sub", ""), "`sub`"),
        (key.sign_with("sub", 42), "`sub`"),
        (key.sign_with("exp", ()), "`exp`"),
        (key.sign_with("exp", now - 60), "expired"),
        (key.sign_with("nbf", now + 3_600), "not valid yet"),
        (key.sign_with("exp", now + 90_000), "more than a day"),
    ] {
        let error = browser
            .with_header("meridian-visitor", &token)
            .call(SHOP, START, start_json("a"))
            .await;
        assert_eq!(error["code"], "unauthenticated", "{problem}");
        assert!(
            error["message"].to_string().contains(problem),
            "{problem}: {error}"
        );
    }

    let mut jo = browser.with_header("meridian-visitor", &key.sign_with("sub", "jo"));
    for (field, value) in [
        ("vip", json!(true)),
        ("visitorId", json!("kim")),
        ("queueId", json!("q")),
    ] {
        let mut request = start_json("a");
        request[field] = value;
        for (method, request) in [
            ("VisitorService/EstimateWait", json!({"chat": request})),
            (START, request),
        ] {
            assert_eq!(
                jo.call(SHOP, method, request).await["code"],
                "invalid_argument",
                "{field}"
            );
        }
    }
    let id = jo.call(SHOP, START, start_json("a")).await["chat"]["chatId"].clone();
    let context = with_key(&browser, "operator")
        .call("desk", "PageService/GetChatContext", json!({"chatId": id}))
        .await;
    assert_eq!(context["contact"]["contactId"], "widget.shop:jo");
    assert_eq!(get_widget(&mut jo).await["chat"]["chatId"], id);

    // The next users of the computer have Jo's cookie.
    let mut kim = jo.with_header("meridian-visitor", &old.sign_with("sub", "kim"));
    for next in [&mut kim, &mut jo.with_header("meridian-visitor", "")] {
        let panel = get_widget(next).await;
        assert!(
            panel["title"] == "test" && panel["chat"].is_null(),
            "{panel}"
        );
    }
    assert_eq!(
        kim.call(SHOP, START, start_json("a")).await["chat"]["position"],
        2
    );
    assert_eq!(
        browser.call(SHOP, START, start_json("b")).await["code"],
        "resource_exhausted"
    );
    apply_widget(&browser, "requireToken", json!(true)).await;
    assert_eq!(get_widget(&mut browser).await["code"], "unauthenticated");
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_widgets_origins_may_frame_it() {
    let pages = tempfile::tempdir().unwrap();
    let fixture = AuthFixture::new(&["--pages-dir", pages.path().to_str().unwrap()]).await;
    for page in ["desk", "wall", "embed"] {
        std::fs::create_dir(pages.path().join(page)).unwrap();
        std::fs::write(
            pages.path().join(page).join("index.html"),
            "{{assets}}/widget.js",
        )
        .unwrap();
    }
    std::fs::write(pages.path().join("widget.js"), ";".repeat(100)).unwrap();
    let browser = Browser::new(fixture.node.listen);
    for (setting, value, field) in [
        ("origins", "https://a.example; script-src *", "origins[0]"),
        ("origins", "*", "origins[0]"),
        ("publicKeys", "c2VjcmV0", "public_keys[0]"),
        ("preChatForm", "age", "pre_chat_form[0]"),
        ("queues", "nowhere", "queues[0]"),
    ] {
        let error = apply_widget(&browser, setting, json!([value]))
            .await
            .to_string();
        assert!(error.contains(&format!("widgets[0].{field}")), "{error}");
    }
    apply_widget(&browser, "title", json!("")).await;
    let remove = json!({"requestId": "remove", "removeQueues": ["sales"]});
    let error = with_key(&browser, "operator")
        .call("desk", "AdminService/ApplyConfiguration", remove)
        .await;
    assert!(
        error.to_string().contains("used by widget 'shop'"),
        "{error}"
    );

    let mut website = browser.with_header("sec-fetch-site", "cross-site");
    for (page, ancestors) in [
        ("desk", "'none'"),
        ("wall", "'none'"),
        (SHOP, "https://shop.example"),
        ("embed/unsaved/preview", "'self'"),
    ] {
        let response = website.get(&format!("/{page}")).await;
        let policy = header_text(&response, "content-security-policy");
        assert!(
            policy.starts_with("default-src 'none'")
                && policy.contains("require-trusted-types-for")
        );
        assert!(
            policy.ends_with(&format!("frame-ancestors {ancestors}")),
            "{policy}"
        );
        assert_eq!(policy.contains("frame-src 'self';"), page == "desk");
        assert_eq!(
            policy.contains("connect-src 'none';"),
            page.ends_with("/preview")
        );
        assert_eq!(header_text(&response, "cache-control"), "no-cache");
        let script = website
            .with_header("accept-encoding", "gzip")
            .get(&response.text().await.unwrap())
            .await;
        assert!(header_text(&script, "cache-control").contains("immutable"));
        assert_eq!(header_text(&script, "content-encoding"), "gzip");
        assert_eq!(header_text(&script, "x-content-type-options"), "nosniff");
    }
    let tag = header_text(&website.get("/widget.js").await, "etag");
    assert_eq!(
        website
            .with_header("if-none-match", &tag)
            .get("/widget.js")
            .await
            .status(),
        304
    );
    for path in ["/assets/old/widget.js", "/embed/other"] {
        let response = website.get(path).await;
        assert_eq!(response.status(), 404);
        assert_eq!(header_text(&response, "cache-control"), "no-store");
    }
    assert_eq!(
        website.call(SHOP, START, start_json("a")).await["code"],
        "permission_denied"
    );
    fixture.node.stop().await;
}
