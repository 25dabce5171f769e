//! Tests that reports count only the caller's queues.

use serde_json::{Value, json};

use super::{AuthFixture, chat_request};
use crate::browser::Browser;

async fn call_as(fixture: &AuthFixture, key: &str, method: &str, request: Value) -> Value {
    let token = format!("Bearer mkey.{key}.secret");
    let mut browser = Browser::new(fixture.node.listen).with_header("authorization", &token);
    browser.call("desk", method, request).await
}

#[tokio::test(flavor = "multi_thread")]
async fn supervisors_get_reports_of_only_their_queues() {
    let fixture = AuthFixture::new(&[]).await;
    let put = json!({"queues": [{"id": "legal", "supervisors": ["somebody-else"]}]});
    let apply = json!({"requestId": "legal", "put": put});
    call_as(
        &fixture,
        "operator",
        "AdminService/ApplyConfiguration",
        apply,
    )
    .await;
    for queue in ["q", "legal"] {
        let id = chat_request(queue).request_id;
        let start = json!({"requestId": id, "visitorId": queue, "queueId": queue});
        call_as(&fixture, "visitor", "VisitorService/StartChat", start).await;
    }

    let export = json!({"format": "EXPORT_FORMAT_CHATS_JSON_LINES"});
    for (key, chats) in [("operator", 2), ("auditor", 2), ("supervisor", 1)] {
        let report = call_as(&fixture, key, "ReportService/GetReport", json!({})).await;
        assert_eq!(report["totals"]["waiting"], chats, "{key}: {report}");
        let page = call_as(&fixture, key, "ReportService/ExportReport", export.clone()).await;
        assert_eq!(page["text"].as_str().unwrap().lines().count(), chats);
    }

    // It is around noon in this zone, so the test does not cross its midnight.
    let hours_east = 12 - jiff::Timestamp::now().as_second() / 3_600 % 24;
    let today = json!({"timeZone": format!("Etc/GMT{:+}", -hours_east)});
    let today = call_as(&fixture, "wallboard", "ReportService/GetTodayTotals", today).await;
    assert_eq!(today["totals"]["received"], 2, "{today}");

    let rejected = [
        ("auditor", "range", "timeZone", "+01:00", "range.time_zone"),
        ("auditor", "filter", "queueId", "typo", "filter.queue_id"),
        ("auditor", "filter", "agentId", "typo", "filter.agent_id"),
        (
            "supervisor",
            "filter",
            "queueId",
            "legal",
            "filter.queue_id",
        ),
    ];
    for (key, part, name, value, field) in rejected {
        let request = json!({part: {name: value}});
        let error = call_as(&fixture, key, "ReportService/GetReport", request).await;
        let message = error["message"].as_str().unwrap_or_default();
        assert!(message.starts_with(field), "{field}: {error}");
    }
}
