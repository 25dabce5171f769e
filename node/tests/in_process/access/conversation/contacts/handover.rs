//! Tests what each side learns of a hand-over at the end of a shift.

use super::*;

/// Gives Anna a day in Tokyo that ends in a minute. Bruno stays in Lisbon.
async fn end_annas_day_soon(site: &Website) {
    let end = site.fixture.node.driver().now() + Millis::MINUTE;
    let end = jiff::Timestamp::from_millisecond(end.as_millis()).unwrap();
    let day = json!({"startsAt": "2020-01-01T00:00:00Z", "endsAt": end.to_string()});

    let put = json!({
        "schedules": [{"id": "day", "timeZone": "Etc/UTC", "spans": [day]}],
        "regions": [
            {"id": "ap", "name": "Tokyo", "timeZone": "Asia/Tokyo", "schedule": "day"},
            {"id": "eu", "name": "Lisbon", "timeZone": "Europe/Lisbon", "schedule": "always"},
        ],
        "agents": [{
            "id": "anna", "name": "Anna", "region": "ap", "schedule": "day", "queues": ["q"],
            "capacity": 1, "languages": [{"language": "en", "level": "LANGUAGE_LEVEL_NATIVE"}],
        }],
    });
    let request = json!({"requestId": "day", "put": put});
    site.operate("AdminService/ApplyConfiguration", request)
        .await;
}

/// Hands a widget's chat from Anna to Bruno, and returns the names that its visitor reads.
async fn hand_over_chat(page: &str) -> Value {
    let site = Website::start(&[]).await;
    let fixture = &site.fixture;
    let mut browser = site.open_browser();
    let mut anna = fixture.log_in("anna").await;
    browser.call(page, START, start_request(json!({}))).await;
    let chat = anna.accept_offer(fixture).await.chat_id;
    end_annas_day_soon(&site).await;

    let desk = fixture.json_caller("of-anna", json!({"chatId": chat, "staff": anna.to_staff()}));
    desk.call_ok("ConversationService/SetTyping", json!({}))
        .await;
    let typed = fixture.node.driver().state().chats()[&chat.as_str().into()].clone();
    assert!(typed.handover().stays_until.is_some());

    let mut bruno = fixture.log_in("bruno").await;
    let plan = site
        .operate("InboxService/GetHandoverPlan", json!({"agentId": "anna"}))
        .await;
    assert_eq!(plan["needsDecision"], true, "{plan}");
    assert_eq!(plan["nextRegion"]["agentsFree"], 1);
    assert_eq!(
        plan["rows"][0]["reason"],
        "HANDOVER_REASON_COLLEAGUE_AT_WORK"
    );
    assert_eq!(plan["rows"][0]["regionName"], "Lisbon");

    let decision = json!({
        "chatId": chat, "choice": "HANDOVER_CHOICE_HAND_OVER", "senderId": "sheet",
        "summary": "Refund to 4111 1111 1111 1111", "draft": "Unsent",
    });
    anna.perform_action(fixture, json!({"decideHandover": decision}))
        .await;
    let offer = bruno.wait_offer().await;
    let summary = offer.handover_summary;
    assert!(
        summary.starts_with("Refund") && !summary.contains("4111 1111"),
        "{summary}"
    );
    let offered = offer.chat.unwrap();
    assert_eq!(offered.shift_handover.unwrap().from_region_name, "Tokyo");

    let accept = json!({"chatId": offered.chat_id, "assignment": offer.assignment});
    bruno
        .perform_action(fixture, json!({"acceptOffer": accept}))
        .await;
    let late = desk.call_rejected(SEND, message_body(1, &["Too late"]));
    assert_eq!(late.await, "NOT_PARTICIPANT");
    let notes = desk.call_ok(NOTES, json!({})).await;
    let notes = notes["entries"].as_array().unwrap().iter();
    let kinds: Vec<_> = notes.map(|note| &note["noteKind"]).collect();
    assert_eq!(kinds, ["NOTE_KIND_SUMMARY", "NOTE_KIND_DRAFT"]);

    let seen = browser.call(page, MESSAGES, json!({"chatId": chat})).await;
    for private in ["Refund", "Unsent", "Too late"] {
        assert!(!seen.to_string().contains(private), "{seen}");
    }
    seen["entries"].as_array().unwrap().last().unwrap()["shiftHandover"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_visitor_reads_no_summary_and_regions_only_with_show_team() {
    assert_eq!(hand_over_chat(SHOP).await, json!({"fromName": "Anna"}));
    assert_eq!(
        hand_over_chat("embed/blog").await,
        json!({"fromName": "Anna", "fromRegionName": "Tokyo", "toRegionName": "Lisbon"})
    );
}
