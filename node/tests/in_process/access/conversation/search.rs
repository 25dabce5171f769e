//! Tests the permissions and the audit of searches.

use super::*;

const SEARCH: &str = "HistoryService/SearchChats";

/// Returns the ids of a page's chats, and true if it has a token for another page.
async fn find_chats(fixture: &AuthFixture, key: &str, request: Value) -> (Vec<String>, bool) {
    let caller = fixture.json_caller(key, json!({}));
    let page = caller.call_ok(SEARCH, request).await;
    assert_eq!(page["store"]["complete"], true);

    let chats = page["chats"].as_array().into_iter().flatten();
    let ids = chats.map(|chat| chat["chatId"].as_str().unwrap().to_owned());
    (ids.collect(), page["nextPageToken"].is_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_shows_only_own_queues_and_is_audited_without_its_query() {
    let fixture = AuthFixture::with_bank(&[]).await;
    fixture.put_key("sam", AccessRole::Supervisor, "sam").await;
    fixture.put_key("sue", AccessRole::Supervisor, "sue").await;

    let banked = fixture.open_chat(json!({"queueId": "bank"})).await;
    close_chat(&banked).await;
    fixture.evict_closed_chats().await;
    let public = fixture.open_chat(json!({})).await;
    public.call_ok(SEND, message_body(1, &["oops"])).await;
    public.call_ok(REMOVE, json!({"number": 2})).await;
    close_chat(&public).await;
    let newest = vec![public.chat_id()];
    let nothing = (Vec::new(), false);

    // Not even the token tells Sue of the other chat.
    let first = json!({"query": "words", "pageSize": 1});
    let page = find_chats(&fixture, "sam", first.clone()).await;
    assert_eq!(page, (newest.clone(), true));
    assert_eq!(find_chats(&fixture, "sue", first).await, (newest, false));

    let of_figure = json!({"report": {"filter": {"queueId": "bank"}}});
    for request in [json!({"queueId": "bank"}), of_figure] {
        let page = find_chats(&fixture, "sam", request.clone()).await;
        assert_eq!(page.0, [banked.chat_id()]);
        assert_eq!(find_chats(&fixture, "sue", request).await, nothing);
    }
    let removed = find_chats(&fixture, "sam", json!({"query": "oops"})).await;
    assert_eq!(removed, nothing);

    let auditor = fixture.json_caller("auditor", json!({}));
    let audit = auditor.call_ok("AccessService/ListAuditRecords", json!({}));
    let audit = audit.await;
    let records = audit["records"].as_array().unwrap().iter();
    let of_sue = records.filter(|record| record["actor"] == "supervisor:sue");
    let action = format!("read excerpts of chats '{}'", public.chat_id());
    assert_eq!(Vec::from_iter(of_sue.map(|r| &r["action"])), [&action]);
    assert!(!audit.to_string().contains("words"));

    let sam = fixture.json_caller("sam", json!({}));
    for request in [json!({"query": "\"open"}), json!({"pageToken": "?"})] {
        assert_eq!(sam.call_rejected(SEARCH, request).await, "INVALID_FIELD");
    }
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_lists_their_own_chats_without_feedback() {
    let fixture = AuthFixture::with_bank(&[]).await;
    let foreign = fixture.open_chat(json!({})).await;
    close_chat(&foreign).await;

    let mut anna = fixture.log_in("anna").await;
    let banked = fixture.open_chat(json!({})).await;
    anna.accept_offer(&fixture).await;
    let transfer = json!({"transferChat": {"chatId": banked.chat_id(), "queueId": "bank"}});
    anna.perform_action(&fixture, transfer).await;
    close_chat(&banked).await;

    let own = fixture.open_chat(json!({})).await;
    anna.accept_offer(&fixture).await;
    let owner = fixture.chat_caller("agent", &own, anna.to_staff());
    owner.call_ok(SEND, message_body(1, &["hello"])).await;
    close_chat(&own).await;
    let rating = json!({"requestId": "rate", "rating": 1, "comment": "rude"});
    own.call_ok("VisitorService/RateChat", rating).await;

    let of_anna = json!({"agentId": "anna", "closed": true});
    let desk = fixture.json_caller("of-anna", json!({}));
    let page = desk.call_ok(SEARCH, of_anna.clone()).await;
    let chats = page["chats"].as_array().unwrap();
    assert_eq!(chats.len(), 1, "{page}");
    assert_eq!(chats[0]["chatId"], own.chat_id());
    assert!(chats[0]["rating"].is_null() && chats[0]["comment"].is_null());

    let operator = fixture.json_caller("operator", json!({}));
    let audit = operator.call_ok("AccessService/ListAuditRecords", json!({}));
    assert!(!audit.await.to_string().contains("excerpts"));
    let all = operator.call_ok(SEARCH, of_anna).await;
    assert_eq!(all["chats"][0]["comment"], "rude");
    assert_eq!(all["chats"][1]["chatId"], banked.chat_id());

    let commented = desk.call_ok(SEARCH, json!({"query": "rude"})).await;
    assert!(commented["chats"].is_null(), "{commented}");
    for request in [json!({"maxRating": 1}), json!({"report": {}})] {
        assert_eq!(desk.call_rejected(SEARCH, request).await, DENIED);
    }
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_finds_and_reads_open_chats_of_their_queues_with_an_audit_record() {
    let fixture = AuthFixture::with_bank(&[]).await;
    let served = fixture.open_chat(json!({})).await;
    let banked = fixture.open_chat(json!({"queueId": "bank"})).await;
    let order = json!({"query": "AB-1234"});
    let nothing = (Vec::new(), false);
    assert_eq!(
        find_chats(&fixture, "of-anna", order.clone()).await,
        nothing
    );

    for chat in [&served, &banked] {
        chat.call_ok(SEND, message_body(1, &["order AB-1234"]))
            .await;
    }
    let found = find_chats(&fixture, "of-anna", order.clone()).await;
    assert_eq!(found.0, [served.chat_id()]);
    let gateway = fixture.json_caller("agent", json!({}));
    assert_eq!(gateway.call_rejected(SEARCH, order.clone()).await, DENIED);

    // She may read what she has found, but neither pass it on nor change it.
    let as_anna = json!({"agentId": "anna"});
    let reader = fixture.chat_caller("of-anna", &served, as_anna.clone());
    let transcript = reader.call_ok("FileService/GetTranscript", json!({})).await;
    assert!(transcript.to_string().contains("AB-1234"));
    for (method, body) in [
        ("FileService/CreateTranscriptLink", json!({})),
        (
            "ContactService/UpdateContact",
            json!({"requestId": "u", "name": "Eve"}),
        ),
    ] {
        assert_eq!(reader.call_rejected(method, body).await, DENIED);
    }
    let stranger = fixture.chat_caller("of-anna", &banked, as_anna);
    let foreign = stranger.call_rejected("FileService/GetTranscript", json!({}));
    assert_eq!(foreign.await, DENIED);

    let auditor = fixture.json_caller("auditor", json!({}));
    let audit = auditor.call_ok("AccessService/ListAuditRecords", json!({}));
    let audit = audit.await;
    let records = audit["records"].as_array().unwrap().iter();
    let of_anna = records.filter(|record| record["actor"] == "agent:anna");
    let id = served.chat_id();
    assert_eq!(
        Vec::from_iter(of_anna.map(|record| &record["action"])),
        [
            &format!("read excerpts of chats '{id}'"),
            &format!("read chat '{id}'")
        ]
    );

    served.call_ok(REMOVE, json!({"number": 2})).await;
    assert_eq!(find_chats(&fixture, "of-anna", order).await, nothing);
    fixture.node.stop().await;
}
