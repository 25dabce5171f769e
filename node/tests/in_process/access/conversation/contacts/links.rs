//! Tests the links in mails.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_link_opens_one_chat_until_it_expires_or_the_address_changes() {
    let site = Website::start(&[]).await;
    let mut alice = site.sign_in(&site.open_browser(), json!({"sub": "alice"}));
    let earlier = play_chat(&mut alice, json!({"email": "typo@example.com"})).await;
    let chat = start_chat(&mut alice, json!({})).await;

    let (page, mut phone) = site.open_link(&chat, DAY_MS);
    assert_eq!(page, SHOP);
    assert_eq!(list_thread(&mut phone, SHOP).await, json!([chat]));
    assert!(phone.cookies.is_empty());
    assert!(can_open(&phone, SHOP, &chat).await);
    assert!(!can_open(&phone, SHOP, &earlier).await);
    assert!(!can_open(&phone, "embed/blog", &chat).await);
    assert!(!can_open(&site.open_link(&chat, -1).1, SHOP, &chat).await);

    alice
        .call(
            SHOP,
            SET_DETAILS,
            about(&chat, json!({"email": "alice@example.com"})),
        )
        .await;
    assert!(!can_open(&phone, SHOP, &chat).await);
    assert_eq!(
        phone.call(SHOP, GET_WIDGET, json!({})).await["code"],
        "unauthenticated"
    );

    // The link of the earlier chat must not bring the old address back.
    let (_, mut stranger) = site.open_link(&earlier, DAY_MS);
    let continued = stranger.call(SHOP, START, start_request(json!({}))).await;
    assert_eq!(continued["code"], "unauthenticated");
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_link_of_a_closed_api_chat_continues_it_for_the_same_contact() {
    let site = Website::start(&[]).await;
    let fields = json!({"visitorId": "42", "contactDetails": {"email": "jo@example.com"}});
    let visitor = site.fixture.open_chat(fields).await;
    let chat = json!(visitor.chat_id());
    let (page, mut phone) = site.open_link(&chat, 7 * DAY_MS);
    close_chat(&visitor).await;
    site.pack_chats().await;
    assert_eq!(list_thread(&mut phone, &page).await, json!([chat]));

    let request = start_request(json!({}));
    let continued = phone.call(&page, START, request.clone()).await;
    let next = &continued["chat"]["chatId"];
    assert_eq!(
        phone.call(&page, START, request).await["chat"]["chatId"],
        *next
    );
    let seen = site.get_chat(next).await;
    assert_eq!(seen["contactId"], "key.visitor:42");
    assert_eq!(seen["previousChatId"], chat);
    assert!(!can_open(&phone, &page, next).await);
    let phone = with_bearer(&phone, continued["token"].as_str().unwrap());
    assert!(can_open(&phone, &page, next).await && phone.cookies.is_empty());

    let without_link = site
        .open_browser()
        .call(&page, START, start_request(json!({})))
        .await;
    assert_eq!(without_link["code"], "unauthenticated");
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_cookie_does_not_open_the_chat_that_a_link_starts() {
    let site = Website::start(&[]).await;
    let mut computer = site.open_browser();
    let chat = play_chat(&mut computer, json!({"email": "alice@example.com"})).await;
    let mut copy = computer.clone();
    let (_, mut phone) = site.open_link(&chat, DAY_MS);
    let signed_out = computer.post("/embed/shop/sign-out", "").await;
    assert_eq!(signed_out.status(), 204);

    let next = start_chat(&mut phone, json!({})).await;

    assert!(can_open(&site.open_link(&next, DAY_MS).1, SHOP, &next).await);
    assert!(!can_open(&copy, SHOP, &next).await);
    assert_eq!(list_thread(&mut copy, SHOP).await, json!([]));
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link_cannot_redirect_the_mail_of_later_chats() {
    let site = Website::start(&[]).await;
    let mut alice = site.sign_in(&site.open_browser(), json!({"sub": "alice"}));
    let chat = play_chat(&mut alice, json!({"email": "alice@example.com"})).await;
    let (_, mut stranger) = site.open_link(&chat, DAY_MS);

    let request = about(&chat, json!({"email": "stranger@example.com"}));
    let changed = stranger.call(SHOP, SET_DETAILS, request).await;

    assert_eq!(changed["code"], "permission_denied");
    let next = start_chat(&mut alice, json!({})).await;
    let contact = site.get_contact(&next).await;
    assert_eq!(contact["details"]["email"], "alice@example.com");
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link_neither_renews_itself_nor_renames_its_contact() {
    let site = Website::start(&[]).await;
    let details = json!({"name": "Alice", "email": "alice@example.com"});
    let chat = play_chat(&mut site.open_browser(), details.clone()).await;
    let (_, mut stranger) = site.open_link(&chat, DAY_MS);

    for change in [json!({"name": "Mallory"}), json!({"phone": "555 0100"})] {
        let set = stranger.call(SHOP, SET_DETAILS, about(&chat, change.clone()));
        assert_eq!(set.await["code"], "permission_denied");
        let started = stranger.call(SHOP, START, start_request(change));
        assert_eq!(started.await["code"], "permission_denied");
    }

    let continued = stranger.call(SHOP, START, start_request(details)).await;
    let next = &continued["chat"]["chatId"];
    let stranger = with_bearer(&stranger, continued["token"].as_str().unwrap());
    assert!(can_open(&stranger, SHOP, next).await);
    site.fixture.skip_time(DAY_MS).await;
    assert!(!can_open(&stranger, SHOP, next).await);
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_link_opens_the_running_chat_that_a_link_began() {
    let site = Website::start(&["--max-anonymous-waiting=99"]).await;
    for (is_signed, is_second) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut kim = site.open_browser();
        if is_signed {
            kim = site.sign_in(&kim, json!({"sub": new_id()}));
        }
        let first = play_chat(&mut kim, json!({"email": "kim@example.com"})).await;
        let mut began = start_chat(&mut site.open_link(&first, DAY_MS).1, json!({})).await;
        if is_second {
            let mut holder = site.open_link(&began, DAY_MS).1;
            leave_chat(&mut holder, &began).await;
            began = start_chat(&mut holder, json!({})).await;
        }
        let (_, mut holder) = site.open_link(&began, DAY_MS);

        assert!(!can_open(&kim, SHOP, &began).await);
        assert!(
            !list_thread(&mut kim, SHOP)
                .await
                .to_string()
                .contains(began.as_str().unwrap())
        );
        let own = start_chat(&mut kim, json!({})).await;
        assert_ne!(own, began);
        assert!(!can_open(&holder, SHOP, &own).await);
        assert_eq!(list_thread(&mut holder, SHOP).await, json!([began]));

        leave_chat(&mut holder, &began).await;
        assert!(can_open(&kim, SHOP, &began).await);
    }
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_staff_sees_the_proof_of_each_message() {
    let site = Website::start(&[]).await;
    let mut kim = site.sign_in(&site.open_browser(), json!({"sub": "kim"}));
    let mut request = start_request(json!({"email": "kim@example.com"}));
    request["topic"] = "First".into();
    let chat = kim.call(SHOP, START, request).await["chat"]["chatId"].take();
    let (_, mut holder) = site.open_link(&chat, DAY_MS);

    for browser in [&mut holder, &mut kim] {
        let message = json!({"chatId": chat, "senderId": new_id(), "firstSequence": 1, "messages": [{"text": "Hi"}]});
        browser
            .call(SHOP, "ConversationService/SendMessages", message)
            .await;
    }

    let method = "ConversationService/ListMessages";
    let staff = site
        .fixture
        .json_caller("operator", json!({"chatId": chat, "staff": {}}));
    let listed = staff.call_ok(method, json!({})).await;
    let entries = listed["entries"].as_array().unwrap();
    let proofs: Vec<_> = entries.iter().filter_map(|e| e["proof"].as_str()).collect();
    let expected = ["SIGNED_IN", "LINK", "SIGNED_IN"].map(|name| format!("VISITOR_PROOF_{name}"));
    assert_eq!(proofs, expected);
    assert_eq!(site.get_chat(&chat).await["hasUnverifiedMessage"], true);

    let seen = holder.call(SHOP, method, json!({"chatId": chat})).await;
    assert!(seen["entries"].is_array(), "{seen}");
    assert!(!seen.to_string().contains("PROOF"), "{seen}");
    site.fixture.node.stop().await;
}
