//! Tests browsers, sign-in, sign-out and namespaces.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_cookie_alone_never_opens_a_signed_visitors_chat() {
    let store = tempfile::tempdir().unwrap();
    let site = Website::start(&[&format!("--attachments={}", store.path().display())]).await;
    let mut computer = site.open_browser();
    let chat = start_chat(&mut computer, json!({})).await;
    let mut alice = site.sign_in(&computer, json!({"sub": "alice"}));
    alice
        .call(SHOP, GET_WIDGET, json!({"openChatId": chat}))
        .await;

    let anonymous = alice.with_header("meridian-visitor", "");
    let bob = site.sign_in(&alice, json!({"sub": "bob"}));
    let expired = site.sign_in(&alice, json!({"sub": "alice", "exp": 1}));
    let file = format!(
        "/{SHOP}/api/attachments?chat_id={}&number=1",
        chat.as_str().unwrap()
    );
    for (mut other, status) in [(anonymous, 403), (bob.clone(), 403), (expired, 401)] {
        assert!(!can_open(&other, SHOP, &chat).await);
        assert_eq!(other.get(&file).await.status(), status);
    }
    assert_eq!(list_thread(&mut bob.clone(), SHOP).await, json!([]));

    let mut phone = site.sign_in(&site.open_browser(), json!({"sub": "alice"}));
    assert_eq!(list_thread(&mut phone, SHOP).await, json!([chat]));
    assert!(can_open(&phone, SHOP, &chat).await);
    assert_eq!(phone.get(&file).await.status(), 404);
    let resumed = phone.call(SHOP, START, start_request(json!({}))).await;
    assert!(
        resumed["resumed"] == true && resumed["token"].is_null(),
        "{resumed}"
    );
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_in_adopts_only_the_open_chat_of_that_tab() {
    let site = Website::start(&[]).await;
    let mut computer = site.open_browser();
    let earlier = play_chat(&mut computer, json!({"email": "guest@example.com"})).await;
    let open = start_chat(&mut computer, json!({"phone": "555 0100"})).await;
    let foreign = start_chat(&mut site.open_browser(), json!({})).await;
    assert_eq!(
        site.get_contact(&open).await["details"]["email"],
        "guest@example.com"
    );

    let claims = json!({"sub": "alice", "name": "Alice", "attributes": {"plan": "gold"}});
    let mut alice = site.sign_in(&computer, claims);
    for chat in [&json!(""), &earlier, &foreign] {
        alice
            .call(SHOP, GET_WIDGET, json!({"openChatId": chat}))
            .await;
        assert_eq!(list_thread(&mut alice, SHOP).await, json!([]));
    }

    alice
        .call(SHOP, GET_WIDGET, json!({"openChatId": open}))
        .await;
    assert_eq!(list_thread(&mut alice, SHOP).await, json!([open]));
    assert!(!can_open(&alice, SHOP, &earlier).await);
    let contact = site.get_contact(&open).await;
    assert_eq!(
        contact["details"],
        json!({"name": "Alice", "phone": "555 0100"})
    );
    assert_eq!(contact["attributes"], json!({"plan": "gold"}));
    assert!(site.get_chat(&open).await["previousChatId"].is_null());
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_out_revokes_copies_of_the_cookie_and_running_streams() {
    let site = Website::start(&[]).await;
    let mut computer = site.open_browser();
    let packed = play_chat(&mut computer, json!({"name": "Alice"})).await;
    site.pack_chats().await;
    let open = start_chat(&mut computer, json!({})).await;
    let mut copy = computer.clone();
    assert_eq!(list_thread(&mut copy, SHOP).await, json!([open, packed]));
    let streams = watch_chat(&mut copy, &open).await;

    assert_eq!(
        computer.post("/embed/shop/sign-out", "").await.status(),
        204
    );
    assert!(computer.cookies.is_empty());

    site.operate(SET_DETAILS, about(&open, json!({"name": "Later"})))
        .await;
    for stream in streams {
        let rest = stream.text().await.unwrap();
        assert!(
            rest.contains("permission_denied") && !rest.contains("Later"),
            "{rest}"
        );
    }
    site.pack_chats().await;
    for chat in [&packed, &open] {
        assert!(!can_open(&copy, SHOP, chat).await);
    }
    let next = start_chat(&mut copy.clone(), json!({})).await;
    assert!(site.get_contact(&next).await["details"].is_null());
    assert_ne!(
        site.get_chat(&next).await["contactId"],
        site.get_chat(&open).await["contactId"]
    );
    assert_eq!(list_thread(&mut copy, SHOP).await, json!([]));
    assert!(copy.cookies.is_empty());
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_sub_revokes_the_browser_and_adopts_nothing() {
    let site = Website::start(&[]).await;
    let mut computer = site.open_browser();
    let chat = start_chat(&mut computer, json!({})).await;
    let mut alice = site.sign_in(&computer, json!({"sub": "alice"}));
    list_thread(&mut alice, SHOP).await;
    assert!(can_open(&computer, SHOP, &chat).await);

    let mut bob = site.sign_in(&alice, json!({"sub": "bob"}));
    bob.call(SHOP, GET_WIDGET, json!({"openChatId": chat}))
        .await;

    assert!(bob.cookies.is_empty());
    assert!(!can_open(&bob, SHOP, &chat).await);
    assert!(!can_open(&computer, SHOP, &chat).await);
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_end_when_the_websites_token_expires() {
    let site = Website::start(&[]).await;
    let mut alice = site.sign_in(&site.open_browser(), json!({"sub": "alice"}));
    let chat = start_chat(&mut alice, json!({})).await;

    // On a busy machine, the shorter token may expire before the streams are open.
    let mut streams = None;
    for lifetime_s in [5, 40] {
        // The node allows 30 seconds of clock skew.
        let exp = site.fixture.node.driver().now().as_millis() / 1_000 - 30 + lifetime_s;
        let mut alice = site.sign_in(&alice, json!({"sub": "alice", "exp": exp}));
        streams = try_watch_chat(&mut alice, &chat).await;
        if streams.is_some() {
            break;
        }
    }

    for stream in streams.expect("open streams") {
        let rest = stream.text().await.unwrap();
        assert!(rest.contains("unauthenticated"), "{rest}");
    }
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_counts_only_in_its_namespace() {
    let site = Website::start(&[]).await;
    let key = json!({"apiKeyId": "backend", "role": "visitor", "namespace": "widget.shop"});
    let secret =
        base64::Engine::encode(&base64::prelude::BASE64_STANDARD, Sha256::digest("secret"));
    let create = json!({"requestId": "key", "apiKey": key, "secretSha256": secret});
    site.operate("AccessService/CreateApiKey", create).await;
    let mut shopper = site.sign_in(&site.open_browser(), json!({"sub": "42", "name": "Alice"}));
    let chat = start_chat(&mut shopper, json!({})).await;

    for (widget, shares) in [("blog", false), ("app", true)] {
        let visitor = site.sign_in(&site.open_browser(), json!({"sub": "42", "aud": widget}));
        assert_eq!(
            can_open(&visitor, &format!("embed/{widget}"), &chat).await,
            shares
        );
    }
    for (key, id, shares) in [
        ("visitor", "42", false),
        ("visitor", "widget.shop:42", false),
        ("backend", "42", true),
    ] {
        let caller = site.fixture.json_caller(key, json!({}));
        let start = json!({"requestId": new_id(), "queueId": "q", "visitorId": id});
        let started = caller.call_ok(START, start).await;
        assert_eq!(
            started["chat"]["contactDetails"]["name"] == "Alice",
            shares,
            "{key} {id}"
        );
        for method in [MESSAGES, "VisitorService/IssueToken"] {
            let result = caller.try_call(method, json!({"chatId": chat})).await;
            assert_eq!(result.is_ok(), shares, "{key}: {method}");
        }
    }

    let mut browser = site.open_browser();
    let own = start_chat(&mut browser, json!({})).await;
    let token = browser.cookies["__Host-chat-shop"].clone();
    browser.cookies.insert("__Host-chat-blog".into(), token);
    assert!(!can_open(&browser, "embed/blog", &own).await);
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_cookies_a_token_opens_one_chat_until_the_sign_out() {
    let site = Website::start(&[]).await;
    let started = site
        .open_browser()
        .call(SHOP, START, start_request(json!({})))
        .await;
    let first = &started["chat"]["chatId"];
    let mut page = with_bearer(&site.open_browser(), started["token"].as_str().unwrap());
    assert_eq!(list_thread(&mut page, SHOP).await, json!([first]));
    leave_chat(&mut page, first).await;

    let continued = page.call(SHOP, START, start_request(json!({}))).await;
    let second = &continued["chat"]["chatId"];
    assert!(page.cookies.is_empty());
    assert_eq!(site.get_chat(second).await["previousChatId"], *first);
    assert!(!can_open(&page, SHOP, second).await);

    let mut page = with_bearer(&page, continued["token"].as_str().unwrap());
    assert!(can_open(&page, SHOP, second).await);
    let path = format!("/livechat.v1.{MESSAGES}");
    let outside = page.post(&path, json!({"chatId": second}));
    assert_eq!(outside.await.status(), 401);
    page.post("/embed/shop/sign-out", "").await;
    assert!(!can_open(&page, SHOP, second).await);
    site.fixture.node.stop().await;
}

/// Calls a method as a frame without cookies. Returns the token to store, and the response.
async fn call_as_frame(page: &Browser, method: &str, request: Value) -> (String, Value) {
    let path = format!("/{SHOP}/api/livechat.v1.{method}");
    let response = page.clone().post(&path, request).await;
    let token = crate::browser::header_text(&response, "meridian-browser");

    let body = response.bytes().await.unwrap();
    (token, serde_json::from_slice(&body).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frame_without_cookies_keeps_its_thread_until_another_person_signs_in() {
    let site = Website::start(&[]).await;
    let browser = site.open_browser();
    let (token, started) = call_as_frame(&browser, START, start_request(json!({}))).await;
    let first = &started["chat"]["chatId"];
    let page = with_bearer(&browser, &token);
    leave_chat(&mut page.clone(), first).await;
    let second = start_chat(&mut page.clone(), json!({})).await;
    let thread = list_thread(&mut page.clone(), SHOP).await;
    assert_eq!(thread, json!([second, first]));

    let alice = site.sign_in(&page, json!({"sub": "alice"}));
    let (token, _) = call_as_frame(&alice, GET_WIDGET, json!({})).await;
    assert!(can_open(&page, SHOP, first).await);

    let bob = site.sign_in(&with_bearer(&browser, &token), json!({"sub": "bob"}));
    let (token, _) = call_as_frame(&bob, GET_WIDGET, json!({})).await;
    assert_eq!(token, "none");
    assert!(!can_open(&page, SHOP, first).await);
    assert!(!can_open(&page, SHOP, &second).await);
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_with_the_cookie_gives_scripts_no_token() {
    let site = Website::start(&[]).await;
    let mut browser = site.open_browser();
    start_chat(&mut browser, json!({})).await;

    let path = format!("/{SHOP}/api/livechat.v1.{GET_WIDGET}");
    let response = browser.post(&path, json!({})).await;
    assert!(!response.headers().contains_key("meridian-browser"));

    let both = with_bearer(&browser, &browser.cookies["__Host-chat-shop"]);
    let (token, _) = call_as_frame(&both, GET_WIDGET, json!({})).await;
    assert_eq!(token, "none");
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_widget_neither_reaches_nor_names_its_visitors_ticket() {
    let site = Website::start(&[]).await;
    let operator = site.fixture.json_caller("operator", json!({}));
    for (queue, is_allowed) in [("q", false), ("tickets", true)] {
        let put = json!({"queues": [{"id": queue, "external": true}]});
        let request = json!({"requestId": queue, "put": put});
        let applied = operator.try_call("AdminService/ApplyConfiguration", request);
        assert_eq!(applied.await.is_ok(), is_allowed, "{queue}");
    }

    let key = json!({"apiKeyId": "backend", "role": "visitor", "namespace": "widget.shop"});
    let secret =
        base64::Engine::encode(&base64::prelude::BASE64_STANDARD, Sha256::digest("secret"));
    let create = json!({"requestId": "key", "apiKey": key, "secretSha256": secret});
    site.operate("AccessService/CreateApiKey", create).await;
    let backend = site
        .fixture
        .json_caller("backend", json!({"visitorId": "42"}));
    let start = json!({"requestId": new_id(), "queueId": "tickets", "reference": "T-1"});
    let ticket = backend.call_ok(START, start).await["chat"]["chatId"].take();

    let mut shopper = site.sign_in(&site.open_browser(), json!({"sub": "42"}));
    let guess = json!({"requestId": new_id(), "queueId": "q", "reference": "T-1"});
    let rejected = shopper.call(SHOP, START, guess).await.to_string();
    assert!(rejected.contains("only by your server"), "{rejected}");
    assert!(!can_open(&shopper, SHOP, &ticket).await);
    assert_eq!(list_thread(&mut shopper, SHOP).await, json!([]));
    assert_ne!(play_chat(&mut shopper, json!({})).await, ticket);

    site.operate("VisitorService/LeaveChat", about(&ticket, json!({})))
        .await;
    let follow_up = about(&ticket, json!({"text": "Hello", "dryRun": true}));
    let reason = operator.call_rejected("ConversationService/FollowUpChat", follow_up);
    assert_eq!(reason.await, "INVALID_FIELD");
    site.fixture.node.stop().await;
}
