//! Tests that the removal of a queue neither destroys nor opens its past.

use super::*;

const APPLY: &str = "AdminService/ApplyConfiguration";

impl Website {
    async fn try_apply(&self, mut request: Value) -> Result<Value, String> {
        request["requestId"] = new_id().into();
        let operator = self.fixture.json_caller("operator", json!({}));
        operator.try_call(APPLY, request).await
    }

    async fn may_list(&self, key: &str, chat: &Value) -> bool {
        let fields = json!({"chatId": chat, "staff": {}});
        let caller = self.fixture.json_caller(key, fields);
        caller.try_call(MESSAGES, json!({})).await.is_ok()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_queue_stays_with_its_supervisors() {
    let site = Website::start(&[]).await;
    let fixture = &site.fixture;
    fixture
        .put_key("of-boss", AccessRole::Supervisor, "boss")
        .await;
    let put = json!({"queues": [{"id": "hr", "supervisors": ["boss"]}]});
    site.try_apply(json!({"put": put})).await.unwrap();
    let visitor = fixture.open_chat(json!({"queueId": "hr"})).await;
    let leave = json!({"requestId": new_id()});
    visitor.call_ok("VisitorService/LeaveChat", leave).await;
    let chat = json!(visitor.chat_id());

    let removal = json!({"removeQueues": ["hr"]});
    site.try_apply(removal).await.unwrap();
    let open = json!({"put": {"queues": [{"id": "hr"}]}});
    assert_eq!(site.try_apply(open).await.unwrap_err(), "INVALID_FIELD");

    for (key, is_own) in [("of-boss", true), ("supervisor", false)] {
        let caller = fixture.json_caller(key, json!({}));
        let export = json!({"format": "EXPORT_FORMAT_CHATS_JSON_LINES"});
        let page = caller.call_ok("ReportService/ExportReport", export).await;
        let text = page["text"].as_str().unwrap_or_default();

        assert_eq!(text.contains(&visitor.chat_id()), is_own, "{key}: {page}");
        assert_eq!(site.may_list(key, &chat).await, is_own, "{key}");
    }
    site.fixture.node.stop().await;
}
