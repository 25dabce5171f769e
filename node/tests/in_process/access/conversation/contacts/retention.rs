//! Tests that neither a shorter retention nor the removal of a queue destroys or opens its past.

use super::*;

const APPLY: &str = "AdminService/ApplyConfiguration";

impl Website {
    async fn try_apply(&self, mut request: Value) -> Result<Value, String> {
        request["requestId"] = new_id().into();
        let operator = self.fixture.json_caller("operator", json!({}));
        operator.try_call(APPLY, request).await
    }

    /// Returns the notices of `status`, `doctor` and a supervisor's settings.
    async fn list_notices(&self) -> [Value; 3] {
        let status = self.operate("AdminService/GetClusterStatus", json!({}));
        let notice = status.await["notices"][0]["problem"].clone();
        let diagnosis = self.operate("AdminService/Diagnose", json!({})).await;
        let mut findings = diagnosis["findings"].as_array().into_iter().flatten();
        let finding = findings.find(|finding| finding["problem"] == notice);
        let finding = finding.cloned().unwrap_or_default();

        let supervisor = self.fixture.json_caller("supervisor", json!({}));
        let settings = supervisor.call_ok("SettingsService/GetSettings", json!({}));
        [notice, finding, settings.await["notices"][0].clone()]
    }

    async fn may_list(&self, key: &str, chat: &Value) -> bool {
        let fields = json!({"chatId": chat, "staff": {}});
        let caller = self.fixture.json_caller(key, fields);
        caller.try_call(MESSAGES, json!({})).await.is_ok()
    }

    /// Waits for the first message of a backup of the state at `index`.
    async fn start_backup(&self, index: u64, allow_incomplete: bool) -> Result<(), Status> {
        let request = CreateBackupRequest {
            as_of: Some(create_backup_request::AsOf::AtIndex(index)),
            allow_incomplete,
            ..Default::default()
        };
        let mut admin = AdminServiceClient::new(self.fixture.channel.clone());
        let stream = admin.create_backup(with_token(request, Some("operator")));
        stream.await?.into_inner().message().await.map(drop)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shorter_retention_waits_unless_it_is_urgent() {
    let site = Website::start(&[]).await;
    let chat = play_chat(&mut site.open_browser(), json!({})).await;
    site.pack_chats().await;
    site.pack_chats().await;
    let index = site.fixture.node.driver().state().meta().index;

    let put = json!({"queues": [{"id": "q", "retentionDays": 1}]});
    let applied = site.try_apply(json!({"put": put, "deleteChats": true}));
    let warning = applied.await.unwrap()["warnings"][0].clone();
    assert_eq!(warning["kind"], "WARNING_KIND_SHORTER_RETENTION");
    let [status, doctor, settings] = site.list_notices().await;
    assert!(status.is_string() && doctor["id"] == "q", "{doctor}");
    assert_eq!(settings, warning);

    // The backup lacks nothing of a queue that is newer than its state.
    let fresh = json!({"queues": [{"id": "fresh", "retentionDays": 1}]});
    site.try_apply(json!({"put": fresh})).await.unwrap();
    site.pack_chats().await;
    assert!(site.may_list("operator", &chat).await);
    site.start_backup(index, false).await.unwrap();
    // The loss was confirmed, so another change of the queue does not ask again.
    let put = json!({"queues": [{"id": "q", "name": "Help", "retentionDays": 1}]});
    site.try_apply(json!({"put": put})).await.unwrap();

    let mut urgent = json!({"put": put, "deleteNow": true});
    let refusal = site.try_apply(urgent.clone()).await.unwrap_err();
    assert_eq!(refusal, "UNCONFIRMED");
    urgent["deleteChats"] = true.into();
    site.try_apply(urgent).await.unwrap();
    assert!(!site.may_list("operator", &chat).await);
    assert!(site.list_notices().await.iter().all(Value::is_null));

    let refusal = site.start_backup(index, false).await.unwrap_err();
    let lack = "would lack any chats of queue 'q' that closed";
    assert!(refusal.message().contains(lack), "{refusal}");
    site.start_backup(index, true).await.unwrap();
    site.fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_that_comes_back_names_the_retention_that_it_loses() {
    let site = Website::start(&[]).await;
    let put = |days: u32| json!({"put": {"queues": [{"id": "hr", "retentionDays": days}]}});
    site.try_apply(put(30)).await.unwrap();
    let removal = json!({"removeQueues": ["hr"]});
    site.try_apply(removal).await.unwrap();

    for (days, is_lost) in [(0, true), (31, true), (30, false), (29, false)] {
        let mut request = put(days);
        request["dryRun"] = true.into();
        let plan = site.try_apply(request).await.unwrap();

        let is_named = plan["losses"][0]["kind"] == "LOSS_KIND_RETENTION";
        assert_eq!(is_named, is_lost, "{days}: {plan}");
    }
    site.fixture.node.stop().await;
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
