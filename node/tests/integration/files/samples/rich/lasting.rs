//! Checks the facts of a rich sample that no timer changes.

use super::*;

pub(super) async fn check_all(server: &RichServer) {
    check_keys(server).await;
    check_accounts(server).await;
    check_configuration(server).await;
    check_defaults(&server.with_key("operator")).await;
    check_closed_chat(server).await;
    check_mail(server).await;
    check_transfer_notes(server).await;
    check_tickets(server).await;
    check_closed_external_chats(server).await;
    check_erasures(server).await;
    check_reports(server).await;
}

/// The key `deleted-late` is in the backup, so a restore must obey the store's list of keys.
async fn check_keys(server: &RichServer) {
    let keys = json!({"apiKeys": [
        {"apiKeyId": "backend", "role": "agent", "subject": "team:helpdesk"},
        {"apiKeyId": "expired", "role": "wallboard", "expiresAt": "2026-06-07 00:00"},
        {"apiKeyId": "helpdesk", "namespace": "helpdesk", "queueIds": ["tickets"]},
        {"apiKeyId": "leo", "role": "agent", "subject": "leo"},
        {"apiKeyId": "maria", "role": "supervisor", "subject": "maria"},
        {"apiKeyId": "omar", "role": "supervisor", "subject": "omar"},
        {"apiKeyId": "operator", "role": "operator", "createdBy": "operator:ana"},
        {"apiKeyId": "website", "role": "visitor", "namespace": "shop"},
    ]});
    let listed = server.call("AccessService/ListApiKeys", json!({})).await;
    assert_has(&listed, keys);

    for key in ["expired", "deleted", "deleted-late"] {
        let status = server.read_status(key, "PageService/WhoAmI", json!({}));
        assert_eq!(status.await, StatusCode::UNAUTHORIZED, "{key}");
    }

    // Only Maria supervises the queue of this chat.
    let request = json!({"chatId": server.chats["closed-transfer"], "staff": {}});
    for (key, expected) in [("maria", StatusCode::OK), ("omar", StatusCode::FORBIDDEN)] {
        let status = server.read_status(key, "ConversationService/ListMessages", request.clone());
        assert_eq!(status.await, expected, "{key}");
    }

    let listed = server.call("AccessService/ListRevokedCertificates", json!({}));
    let revoked = json!({"name": "lost-laptop", "issuedBefore": "2026-06-05 09:00"});
    assert_has(&listed.await, json!({"revoked": [revoked]}));
}

/// Rui's account was deleted, and Leo's went with him.
async fn check_accounts(server: &RichServer) {
    let accounts = json!({"accounts": [
        {"name": "bea", "role": "agent", "email": "bea@example.com", "signedInAt": null},
        {"name": "ines", "email": "ines@example.com", "signedInAt": "2026-06-09 15:00"},
        {"name": "maria", "role": "supervisor", "email": "maria@example.com"},
    ]});
    let listed = server.call("AccountService/ListAccounts", json!({})).await;
    assert_has(&listed, accounts);

    let maria = call_api(&server.with_key("maria"), "PageService/WhoAmI", json!({})).await;
    assert_eq!(maria["displayName"], "Maria Silva");

    let request = json!({"fromNumber": 15, "pageSize": 1});
    let audit = server.call("AccessService/ListAuditRecords", request).await;
    let record = json!({"actor": "operator:operator", "action": "deleted the account of 'rui'"});
    assert_has(&audit, json!({"records": [record]}));
}

async fn check_configuration(server: &RichServer) {
    let closure = json!({"from": "2026-08-03T00:00", "to": "2026-08-20T00:00"});
    let mornings = json!({"days": ["mon", "wed"], "from": "09:00", "to": "13:00"});
    let expected = json!({
        "schedules": [
            {"id": "always"},
            {"id": "lisbon", "holidays": ["2026-06-10", "2026-12-25"], "closures": [closure]},
            {"id": "mornings", "timeZone": "Europe/Lisbon", "week": [mornings], "holidays": null},
            {"id": "tokyo", "holidays": ["2026-07-20"]},
        ],
        // Leo was removed.
        "agents": [
            {"id": "bea", "queues": ["billing"]},
            {"id": "hanna", "team": "helpdesk"},
            {"id": "ines", "name": "Inês Costa", "schedule": "lisbon"},
            {"id": "pablo", "team": "helpdesk"},
            {"id": "rui", "region": "eu", "schedule": "mornings"},
            {"id": "yui", "region": "jp"},
        ],
        "absences": [{"agent": "ines", "startsAt": "2026-07-06 00:00"}],
        "extraShifts": [{"agent": "rui", "endsAt": "2026-07-07 16:00"}],
    });
    let stored = server.call("AdminService/GetConfiguration", json!({}));
    assert_has(&stored.await["configuration"], expected);
}

/// A removed agent answered this chat, and its visitor removed a message.
async fn check_closed_chat(server: &RichServer) {
    let export = server.export_chat("rated").await;
    let expected = json!({
        "chat": {"contactId": "shop:rated", "answeredBy": "leo", "arrivedAt": "2026-06-05 09:00"},
        "texts": ["Where is my parcel?", "It arrives on Monday."],
        "notes": [{"text": "The carrier had lost it.", "author": {"name": "Leo Martins"}}],
        "rating": 5,
        "comment": "Quick!",
    });
    assert_has(&export, expected);
    assert_eq!(export["messages"][1]["removed"], true);
}

async fn check_mail(server: &RichServer) {
    let export = server.export_chat("archived-mail").await;
    let expected = json!({
        "chat": {
            "channel": "email",
            "subject": "Broken lamp",
            "supportAddress": "help@example.com",
            "contactDetails": {"name": "Kim", "email": "kim@example.org"},
            "senderVerified": true,
            "answerDelivery": "ANSWER_DELIVERY_MAILED",
            "closeReason": "CLOSE_REASON_ANSWERED",
        },
        "texts": ["Broken lamp\n\nThe lamp came broken.", "A new lamp is on its way."],
    });
    assert_has(&export, expected);
    assert_eq!(export["messages"][1]["attachment"]["name"], "receipt.txt");

    let chat = &server.chats["archived-mail"];
    let path = format!("/attachments?chat_id={chat}&number=2");
    let file = server.with_key("operator").get(&path).await;
    assert_eq!(file.text().await.unwrap(), "One lamp, 40 euros");

    let found = query_store(
        server,
        "HistoryService/SearchChats",
        json!({"query": "lamp"}),
    )
    .await;
    assert_has(&found, json!({"chats": [{"chatId": chat}]}));
}

/// These chats were in the archive, the history and the state when the sample was written.
async fn check_transfer_notes(server: &RichServer) {
    for (name, note) in [
        ("archived-transfer", "Refund the second charge."),
        ("closed-transfer", "Refund the second charge."),
        ("transfer", "He was promised a voucher of 50 euros."),
    ] {
        let export = server.export_chat(name).await;
        assert_has(&export["chat"], json!({"queueId": "billing", "note": note}));
        assert!(!export["messages"].to_string().contains(note), "{export}");
    }
}

async fn check_tickets(server: &RichServer) {
    let tickets = [
        json!({
            "reference": "T-owned", "revision": "3", "status": "TICKET_STATUS_OPEN",
            "ownerId": "pablo", "priority": 4, "arrivedAt": "2026-06-08 09:00",
        }),
        json!({
            "reference": "T-waiting", "revision": "1", "status": "TICKET_STATUS_OPEN",
            "ownerId": null, "queueId": "tickets", "arrivedAt": "2026-06-09 15:00",
        }),
        json!({
            "reference": "T-pending", "revision": "2", "status": "TICKET_STATUS_PENDING",
            "ownerId": "pablo",
        }),
        json!({
            "reference": "T-closed", "revision": "2", "status": "TICKET_STATUS_CLOSED",
            "ownerId": "pablo", "arrivedAt": "2026-06-05 09:00",
        }),
    ];
    for expected in tickets {
        let reference = text_of(&expected["reference"]);
        let ticket = server.read_ticket(&reference).await;
        assert_has(&ticket, expected);
        assert_eq!(ticket["chatId"], server.chats[&reference]);
    }
}

async fn check_closed_external_chats(server: &RichServer) {
    for (name, arrival) in [
        ("X-archived", "2026-06-05 09:00"),
        ("X-closed", "2026-06-09 09:00"),
    ] {
        let expected = json!({
            "external": true, "ticket": null, "reference": name, "arrivedAt": arrival,
            "answeredBy": "hanna", "closeReason": "CLOSE_REASON_ANSWERED",
        });
        assert_has(&server.export_chat(name).await["chat"], expected);
    }
}

/// The chat `erased-late` is in the backup, so a restore must obey the store's list of erasures.
async fn check_erasures(server: &RichServer) {
    let names = ["erased", "T-erased", "erased-late"];
    let listed = server.call("PrivacyService/ListErasedChats", json!({}));
    let ids = names.map(|name| &server.chats[name]);
    assert_has(&listed.await, json!({"chatIds": ids}));

    for name in names {
        assert_eq!(server.export_chat(name).await, json!({}), "{name}");
    }
    for word in ["quokka", "wombat"] {
        let found = query_store(server, "HistoryService/SearchChats", json!({"query": word}));
        assert_has(&found.await, json!({"chats": null}));
    }
    assert_eq!(server.read_ticket("T-erased").await, Value::Null);
}

/// The figures include the erased chats and the removed agent. A mail of Friday that was answered
/// on Monday counts as answered on Friday, and as handled on Monday.
async fn check_reports(server: &RichServer) {
    let friday = json!({
        "chats": 7, "received": 7, "answered": 7, "answeredInTarget": 6, "transferred": 1,
        "csat": {"answers": 1, "score": 100.0},
    });
    let monday = json!({
        "chats": 2, "received": 1, "answered": 1, "handled": 3,
        "handovers": {"promises": 1, "promisesKept": 1},
    });
    let days = json!([
        {"key": {"date": "2026-06-05"}, "metrics": friday},
        {"key": {"date": "2026-06-08"}, "metrics": monday},
    ]);
    assert_has(&report_past_days(server, "DAY").await, days);

    let agents = json!([
        // This is the ticket that is still open.
        {"key": {"agentId": ""}, "metrics": {"chats": 1}},
        {"key": {"agentId": "bea"}, "metrics": {"handled": 1}},
        {"key": {"agentId": "hanna"}, "metrics": {"handled": 1}},
        {"key": {"agentId": "ines"}, "metrics": {"handled": 4}},
        {"key": {"agentId": "leo"}, "metrics": {"handled": 1, "csat": {"answers": 1}}},
        {"key": {"agentId": "pablo"}, "metrics": {"handled": 2}},
        {"key": {"agentId": "rui"}, "metrics": {"handled": 1}},
    ]);
    assert_has(&report_past_days(server, "AGENT").await, agents);
}

async fn report_past_days(server: &RichServer, dimension: &str) -> Value {
    let request = json!({
        "range": {"fromDate": "2026-06-05", "toDate": "2026-06-08", "timeZone": "Europe/Lisbon"},
        "groupBy": [format!("REPORT_DIMENSION_{dimension}")],
    });
    query_store(server, "ReportService/GetReport", request).await["rows"].take()
}

/// Searches or reports once the node has derived its store.
async fn query_store(server: &RichServer, method: &str, request: Value) -> Value {
    wait_until("the store is complete", async || {
        let found = server.call("HistoryService/SearchChats", json!({})).await;
        let store = &found["store"];
        store["complete"] == true && store["indexedEvent"] == store["lastEvent"]
    })
    .await;
    server.call(method, request).await
}
