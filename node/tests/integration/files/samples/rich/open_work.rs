//! Checks the facts of a rich sample that hold at the end of its story.
//!
//! It is Tuesday, 16:10 in Lisbon. That office closes at 17:00, and Wednesday is its holiday.
//! No timer changes these facts for 50 minutes.

use super::*;

pub(super) async fn check_all(server: &RichServer) {
    check_promises(server).await;
    check_open_mail(server).await;
    check_unwanted_contacts(server).await;
    check_part_timer(server).await;
    check_open_external_chats(server).await;
}

async fn check_promises(server: &RichServer) {
    // The customer has written since. Her mail is late half an hour after the promised time,
    // whereas the queue's target would allow until 11:00.
    let expected = json!({
        "chat": {
            "status": "CHAT_STATUS_OPEN",
            "answeredBy": "bea",
            "customerWait": {"startedAt": "2026-06-09 15:00", "lateAt": "2026-06-11 09:30"},
        },
        "texts": [
            "Invoice\n\nPlease correct my invoice.",
            "You will hear from me on 11 June.",
            "Thank you!",
        ],
    });
    assert_has(&server.export_chat("promise").await, expected);

    let snoozed = json!({"status": "CHAT_STATUS_SNOOZED", "dueAt": "2026-06-12 09:00"});
    assert_has(&server.export_chat("silent-promise").await["chat"], snoozed);

    let escalated = json!({
        "phase": "CHAT_PHASE_ESCALATED", "escalationChannel": "phone", "escalationReference": "C-17",
        "dueAt": "2026-06-12 09:00",
    });
    assert_has(&server.export_chat("escalated").await["chat"], escalated);
}

async fn check_open_mail(server: &RichServer) {
    // Its four staffed hours skip the holiday.
    let wait = json!({"lateAt": "2026-06-11 11:00"});
    let transferred = json!({"phase": "CHAT_PHASE_WAITING", "mail": true, "customerWait": wait});
    assert_has(&server.export_chat("transfer").await["chat"], transferred);

    let pending = json!({"status": "CHAT_STATUS_PENDING", "dueAt": "2026-06-16 09:00"});
    assert_has(&server.export_chat("pending-mail").await["chat"], pending);

    let held = json!({
        "chat": {"hold": {"language": "ja", "expectedAt": "2026-06-10 00:00"}},
        "texts": ["4711\n\n注文した商品がまだ届きません。いつ届くか教えてください。"],
    });
    assert_has(&server.export_chat("japanese-mail").await, held);
}

async fn check_unwanted_contacts(server: &RichServer) {
    let held = server.call("EmailService/ListHeldEmails", json!({})).await;
    let spam = json!({"fromAddress": "prize@example.org", "text": "Claim your prize."});
    assert_has(&held, json!({"emails": [spam]}));

    let ignored = server.call("EmailService/ListIgnoredEmails", json!({}));
    let newsletter = json!({"fromAddress": "news@example.org", "reason": "list"});
    assert_has(&ignored.await, json!({"emails": [newsletter]}));

    let listed = server.call("ContactService/ListBlocks", json!({})).await;
    let block = json!({"contactId": "shop:blocked", "endsAt": "2026-06-16 15:00"});
    assert_has(&listed, json!({"blocks": [block]}));
}

/// Rui's own schedule has no holidays, so his next shift is on that of his office.
async fn check_part_timer(server: &RichServer) {
    let rui = server.call("SupervisorService/GetAgent", json!({"agentId": "rui"}));
    let expected = json!({"onShift": null, "shiftChangesAt": "2026-06-10 08:00"});
    assert_has(&rui.await["agent"], expected);
}

async fn check_open_external_chats(server: &RichServer) {
    let owned = json!({
        "external": true, "ticket": null, "reference": "X-owned", "status": "CHAT_STATUS_OPEN",
        "agentId": "hanna", "arrivedAt": "2026-06-09 15:00",
    });
    assert_has(&server.export_chat("X-owned").await["chat"], owned);

    let unput = json!({"chatId": server.chats["X-owned"], "revision": null});
    assert_has(&server.read_ticket("X-owned").await, unput);

    let snoozed = json!({
        "external": true, "ticket": null, "status": "CHAT_STATUS_SNOOZED",
        "answeredBy": "hanna", "dueAt": "2026-06-12 09:00",
    });
    assert_has(&server.export_chat("X-snoozed").await["chat"], snoozed);

    let unnamed = json!({
        "external": true, "ticket": null, "reference": null, "status": "CHAT_STATUS_OPEN",
        "agentId": null, "arrivedAt": "2026-06-09 15:00",
    });
    assert_has(&server.export_chat("X-unnamed").await["chat"], unnamed);
}
