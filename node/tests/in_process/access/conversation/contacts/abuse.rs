//! Tests blocks, and the limits on one network address.

use super::*;

const BLOCK: &str = "ContactService/BlockVisitor";
const UNBLOCK: &str = "ContactService/UnblockVisitor";
const LIST_BLOCKS: &str = "ContactService/ListBlocks";
const BEHIND_PROXY: &str = "--trusted-proxies=127.0.0.1/32";

impl Website {
    /// Opens a new browser behind a proxy, at an address of a public network.
    fn open_browser_at(&self, host: u8) -> Browser {
        let address = format!("192.0.2.{host}");
        self.open_browser().with_header("x-forwarded-for", &address)
    }

    async fn is_closed(&self, chat: &Value) -> bool {
        self.get_chat(chat).await["phase"] == "CHAT_PHASE_CLOSED"
    }
}

/// Returns true if a browser cannot start a chat. Checks that its widget learns that beforehand.
async fn is_blocked(mut browser: Browser) -> bool {
    let estimate = json!({"chat": {"queueId": "q"}});
    let outlook = browser.call(SHOP, "VisitorService/EstimateWait", estimate);
    let is_told = outlook.await["blocked"] == true;

    let started = browser.call(SHOP, START, start_request(json!({}))).await;
    assert_eq!(started["chat"].is_null(), is_told, "{started}");
    assert_eq!(started.to_string().contains("VISITOR_BLOCKED"), is_told);
    is_told
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_blocks_a_browser_and_its_address_but_no_customer() {
    let site = Website::start(&[BEHIND_PROXY]).await;
    let mut anna = site.fixture.log_in("anna").await;
    let mut eve = site.open_browser_at(1);
    let chat = start_chat(&mut eve, json!({})).await;
    anna.accept_offer(&site.fixture).await;
    let second = start_chat(&mut site.open_browser_at(1), json!({})).await;
    let mut alice = site.sign_in(&site.open_browser_at(1), json!({"sub": "alice"}));
    let customer = start_chat(&mut alice, json!({})).await;
    let desk = site
        .fixture
        .json_caller("agent", json!({"staff": anna.to_staff()}));

    let foreign = desk.call_rejected(BLOCK, about(&customer, json!({}))).await;
    assert_eq!(foreign, "CONFLICT");
    let request = about(&chat, json!({"reason": "threats"}));
    let blocked = desk.call_ok(BLOCK, request.clone()).await;
    assert_eq!(blocked["block"]["coversAddress"], true);
    assert_eq!(desk.call_ok(BLOCK, request).await, blocked);

    assert!(site.is_closed(&chat).await && site.is_closed(&second).await);
    assert!(!site.is_closed(&customer).await);
    let mut travelled = site.open_browser_at(2);
    travelled.cookies = eve.cookies.clone();
    assert!(is_blocked(travelled).await);
    assert!(is_blocked(site.open_browser_at(1)).await);
    assert!(!is_blocked(site.open_browser_at(2)).await);
    let bob = site.sign_in(&site.open_browser_at(1), json!({"sub": "bob"}));
    assert!(!is_blocked(bob).await);
    let address = about(&chat, json!({"email": "stranger@example.com"}));
    let changed = eve.call(SHOP, SET_DETAILS, address).await;
    assert!(changed.to_string().contains("VISITOR_BLOCKED"), "{changed}");

    let other = site
        .fixture
        .json_caller("agent", json!({"staff": {"agentId": "bert"}}));
    assert_eq!(other.call_ok(LIST_BLOCKS, json!({})).await, json!({}));
    assert_eq!(
        other.call_rejected(UNBLOCK, about(&chat, json!({}))).await,
        "NOT_FOUND"
    );
    let undo = about(&chat, json!({}));
    for _retry in 0..2 {
        desk.call_ok(UNBLOCK, undo.clone()).await;
    }
    assert!(!is_blocked(eve).await);

    let audit = site
        .operate("AccessService/ListAuditRecords", json!({}))
        .await
        .to_string();
    for action in [
        "blocked the visitor and the address",
        "unblocked the visitor",
    ] {
        assert_eq!(
            audit.matches(&format!("{action} of chat")).count(),
            1,
            "{audit}"
        );
    }
    assert!(audit.contains("agent:anna") && !audit.contains("threats"));
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_cannot_replace_the_block_of_another_person() {
    let site = Website::start(&[BEHIND_PROXY]).await;
    let mut anna = site.fixture.log_in("anna").await;
    let chat = start_chat(&mut site.open_browser_at(1), json!({})).await;
    anna.accept_offer(&site.fixture).await;
    site.operate(BLOCK, about(&chat, json!({}))).await;
    let desk = site
        .fixture
        .json_caller("agent", json!({"staff": anna.to_staff()}));

    let shorter = about(&chat, json!({"duration": "60s"}));
    assert_eq!(desk.call_rejected(BLOCK, shorter).await, "CONFLICT");
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_block_of_an_archived_chat_ends_with_its_time_or_an_erasure() {
    let site = Website::start(&[BEHIND_PROXY]).await;
    let mut eve = site.sign_in(&site.open_browser_at(1), json!({"sub": "eve"}));
    let signed = play_chat(&mut eve, json!({})).await;
    let mut browser = site.open_browser_at(2);
    let anonymous = play_chat(&mut browser, json!({})).await;
    site.pack_chats().await;

    site.operate(BLOCK, about(&signed, json!({"duration": "604800s"})))
        .await;
    site.operate(BLOCK, about(&anonymous, json!({"contactOnly": true})))
        .await;
    assert!(is_blocked(site.sign_in(&site.open_browser_at(3), json!({"sub": "eve"}))).await);
    assert!(is_blocked(browser.clone()).await);
    assert!(!is_blocked(site.open_browser_at(1)).await);
    assert!(!is_blocked(site.open_browser_at(2)).await);

    site.fixture.skip_time(DAY_MS).await;
    assert!(!is_blocked(browser).await);
    let left = site.operate(LIST_BLOCKS, json!({})).await;
    assert_eq!(left["blocks"][0]["contactId"], "widget.shop:eve");

    let erase = json!({"visitorId": "widget.shop:eve"});
    site.operate("PrivacyService/EraseVisitor", erase).await;
    assert_eq!(site.operate(LIST_BLOCKS, json!({})).await, json!({}));
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_block_spares_the_address_of_an_unnamed_proxy() {
    let site = Website::start(&[]).await;
    let mut eve = site.open_browser_at(1);
    let chat = start_chat(&mut eve, json!({})).await;
    let honest = start_chat(&mut site.open_browser_at(2), json!({})).await;

    site.operate(BLOCK, about(&chat, json!({}))).await;

    assert!(is_blocked(eve).await);
    assert!(is_blocked(site.open_browser_at(1)).await);
    assert!(!site.is_closed(&honest).await);
    assert!(!is_blocked(site.open_browser_at(3)).await);
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forged_header_escapes_neither_the_waiting_limit_nor_a_block() {
    let site = Website::start(&["--max-anonymous-waiting=1"]).await;
    let chat = start_chat(&mut site.open_browser(), json!({})).await;
    for host in 1..=4 {
        start_chat(&mut site.open_browser_at(host), json!({})).await;
    }

    let mut sixth = site.open_browser_at(5);
    let refused = sixth.call(SHOP, START, start_request(json!({}))).await;
    assert!(refused.to_string().contains("are waiting"), "{refused}");

    site.operate(BLOCK, about(&chat, json!({}))).await;
    assert!(is_blocked(sixth).await);
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_ipv6_site_gets_half_of_a_line() {
    let site = Website::start(&[BEHIND_PROXY]).await;
    super::super::now::put_queue(&site.fixture, json!({"id": "q", "maxSize": 6})).await;

    for (address, is_admitted) in [
        ("2001:db8:1:1::1", true),
        ("2001:db8:1:2::1", true),
        ("2001:db8:1:ff00::1", true),
        ("2001:db8:1:ffff::1", false),
        ("2001:db8:0:1::1", true),
        ("192.0.2.1", true),
    ] {
        let mut browser = site.open_browser().with_header("x-forwarded-for", address);
        let started = browser.call(SHOP, START, start_request(json!({}))).await;
        let text = started.to_string();
        assert_eq!(started["chat"].is_object(), is_admitted, "{address}");
        assert_eq!(text.contains("LIMIT_EXCEEDED"), !is_admitted, "{text}");
    }
}
