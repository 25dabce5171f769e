//! Tests settings at the desk: a supervisor's limits, simultaneous saves, the history and undo.

mod planning;
mod rights;

use meridian_proto::livechat::v1::roster_service_client::RosterServiceClient;
use meridian_proto::livechat::v1::settings_service_client::SettingsServiceClient;
use serde_json::{Value, json};
use tonic_types::StatusExt as _;

use super::*;

/// Supervises `vip` and all open queues, but not `hr`.
const SARA: Option<&str> = Some("of-sara");
/// Supervises every queue.
const BOSS: Option<&str> = Some("of-boss");
const OPERATOR: Option<&str> = Some("operator");
const HOOK_URL: &str = "https://hooks.example/t0ken";

/// Returns the operator's file. `hr` and `vip` are restricted, and `hr` overflows into `front`.
fn build_file() -> Value {
    let schedule = |id: &str| {
        let week = json!([{"days": ["mon", "tue"], "from": "09:00", "to": "17:00"}]);
        json!({"id": id, "timeZone": "Etc/UTC", "week": week})
    };
    let widget = |id: &str, queues: &[&str]| {
        let greetings = json!([{"language": "en", "text": "Hello"}]);
        json!({"id": id, "origins": ["https://a.example"], "queues": queues, "greetings": greetings})
    };
    json!({
        "workspace": {
            "name": "Acme",
            "hooks": [{"id": "chat", "url": HOOK_URL, "signingSecrets": ["hook-key"]}],
            "widgets": [widget("shop", &["q"]), widget("staff", &["hr"]), widget("club", &["vip", "q"])],
            "topics": [{"id": "bills", "examples": ["Where is my invoice?"]}],
            "supportAddresses": [
                {"address": "help@a.example", "queue": "q"},
                {"address": "hr@a.example", "queue": "hr"},
                {"address": "vip@a.example", "queue": "vip"},
            ],
        },
        "schedules": [schedule("day"), schedule("front"), schedule("shared")],
        "queues": [
            {"id": "q", "schedule": "day"},
            {"id": "sales", "schedule": "shared"},
            {"id": "front", "schedule": "front"},
            {"id": "vip", "supervisors": ["sara", "boss"]},
            {"id": "hr", "supervisors": ["boss"], "schedule": "shared", "overflow": [{"queue": "front"}]},
        ],
    })
}

fn parse_configuration(json: Value) -> Configuration {
    let descriptor = meridian_schema::find_message("Configuration");
    let message = prost_reflect::DynamicMessage::deserialize(descriptor, json);
    message.unwrap().transcode_to().unwrap()
}

/// Sets the value at a path such as `queues/q/name`. A step in a list is an entry's key.
///
/// A path that ends in a list removes that entry, or else adds the value.
fn write_path(parent: &mut Value, path: &str, value: Value) {
    let (step, rest) = path.split_once('/').unwrap_or((path, ""));
    let Some(entries) = parent.as_array_mut() else {
        match rest {
            "" => parent[step] = value,
            _ => write_path(&mut parent[step], rest, value),
        }
        return;
    };

    let has_key = |entry: &Value| {
        ["id", "address", "language"]
            .iter()
            .any(|k| entry[*k] == step)
    };
    match entries.iter().position(has_key) {
        None => entries.push(value),
        Some(place) if rest.is_empty() => drop(entries.remove(place)),
        Some(place) => write_path(&mut entries[place], rest, value),
    }
}

/// Returns the edit that sets one value of `settings`.
fn build_edit(settings: &Configuration, path: &str, value: Value) -> SettingsEdit {
    let mut after = serde_json::to_value(settings).unwrap();
    write_path(&mut after, path, value);
    SettingsEdit {
        before: Some(settings.clone()),
        after: Some(parse_configuration(after)),
    }
}

struct SettingsFixture(AuthFixture);

impl SettingsFixture {
    async fn start() -> Self {
        let fixture = AuthFixture::new(&["--calls-per-second=1000"]).await;
        for name in ["sara", "boss"] {
            let id = format!("of-{name}");
            fixture.put_key(&id, AccessRole::Supervisor, name).await;
        }

        let fixture = Self(fixture);
        fixture
            .apply(parse_configuration(build_file()))
            .await
            .unwrap();
        fixture
    }

    fn client(&self) -> SettingsServiceClient<Channel> {
        SettingsServiceClient::new(self.0.channel.clone())
    }

    fn version(&self) -> u64 {
        self.0.node.driver().state().meta().version
    }

    /// Returns the whole configuration.
    fn stored(&self) -> Configuration {
        meridian_engine::convert::api::configuration_to_api(&self.0.node.driver().state())
    }

    async fn apply(&self, put: Configuration) -> Result<(), Status> {
        let request = ApplyConfigurationRequest {
            request_id: self.0.node.driver().new_id(),
            put: Some(put),
            ..Default::default()
        };
        let mut client = AdminServiceClient::new(self.0.channel.clone());
        let applied = client.apply_configuration(with_token(request, OPERATOR));
        applied.await.map(drop)
    }

    async fn get(&self, key: Option<&str>) -> GetSettingsResponse {
        let request = with_token(GetSettingsRequest {}, key);
        self.client()
            .get_settings(request)
            .await
            .unwrap()
            .into_inner()
    }

    async fn save(
        &self,
        key: Option<&str>,
        edit: SettingsEdit,
        dry_run: bool,
    ) -> Result<EditSettingsResponse, Status> {
        let request = EditSettingsRequest {
            request_id: self.0.node.driver().new_id(),
            // A name in the request must not widen the caller's scope.
            actor: "boss".into(),
            edit: Some(edit),
            dry_run,
        };
        let response = self.client().edit_settings(with_token(request, key)).await;
        Ok(response?.into_inner())
    }

    /// Reads the settings, and saves them with one new value.
    async fn set(
        &self,
        key: Option<&str>,
        path: &str,
        value: Value,
    ) -> Result<EditSettingsResponse, Status> {
        let settings = self.get(key).await.settings.unwrap();
        self.save(key, build_edit(&settings, path, value), false)
            .await
    }

    async fn undo(&self, key: Option<&str>, version: u64) -> Result<EditSettingsResponse, Status> {
        let request = UndoSettingsRequest {
            request_id: self.0.node.driver().new_id(),
            version,
            ..Default::default()
        };
        let response = self.client().undo_settings(with_token(request, key)).await;
        Ok(response?.into_inner())
    }

    async fn list_history(&self, key: Option<&str>) -> Vec<SettingsVersion> {
        let request = with_token(ListSettingsHistoryRequest::default(), key);
        let response = self.client().list_settings_history(request).await;
        response.unwrap().into_inner().versions
    }

    /// Changes the roster as Sara. Returns the new version.
    async fn edit_people(&self, edit: EditRosterRequest) -> Result<u64, Status> {
        let request = EditRosterRequest {
            request_id: self.0.node.driver().new_id(),
            if_version: self.version(),
            ..edit
        };
        let mut client = RosterServiceClient::new(self.0.channel.clone());
        let response = client.edit_roster(with_token(request, SARA)).await;
        Ok(response?.into_inner().version)
    }
}

fn find_field(status: &Status) -> String {
    let details = status.get_details_bad_request().expect("a field");
    details.field_violations[0].field.clone()
}

const GREETING: &str = "workspace/widgets/shop/greetings/en/text";
const COLOR: &str = "workspace/widgets/shop/color";

#[tokio::test(flavor = "multi_thread")]
async fn saves_keep_each_other_and_can_be_undone() {
    let fixture = SettingsFixture::start().await;

    check_review(&fixture).await;
    check_simultaneous_saves(&fixture).await;
    check_undo(&fixture).await;
    check_undo_of_people(&fixture).await;
    check_protection(&fixture).await;
    fixture.0.node.stop().await;
}

async fn check_review(fixture: &SettingsFixture) {
    let version = fixture.version();
    let settings = fixture.get(SARA).await.settings.unwrap();
    let unchanged = fixture.set(SARA, GREETING, json!("Hello")).await.unwrap();
    assert_eq!((unchanged.changes, unchanged.version), (vec![], version));

    let edit = build_edit(&settings, GREETING, json!("Hi"));
    let expected = SettingChange {
        kind: "widget".into(),
        id: "shop".into(),
        name: "shop".into(),
        field: "greetings.text".into(),
        keys: vec!["en".into()],
        change: ChangeKind::Changed.into(),
        before_json: "\"Hello\"".into(),
        after_json: "\"Hi\"".into(),
        reordered: false,
    };
    assert_eq!(
        fixture.save(SARA, edit, true).await.unwrap().changes,
        [expected]
    );

    for (path, value, field) in [
        (COLOR, json!("red"), "workspace.widgets[shop].color"),
        (
            "queues/sales/wrapUp",
            json!("7200s"),
            "queues[sales].wrap_up",
        ),
    ] {
        let rejection = fixture.set(SARA, path, value).await.unwrap_err();
        assert_eq!(find_field(&rejection), field, "{rejection}");
    }
    assert_eq!(fixture.version(), version);
}

async fn check_simultaneous_saves(fixture: &SettingsFixture) {
    let settings = fixture.get(SARA).await.settings.unwrap();
    let save = |key: Option<&'static str>, path: &str, value: Value| {
        fixture.save(key, build_edit(&settings, path, value), false)
    };

    let saves = tokio::join!(
        save(SARA, GREETING, json!("Hi")),
        save(BOSS, COLOR, json!("#112233")),
        save(SARA, "schedules/day/holidays", json!(["2099-01-01"])),
        save(BOSS, "schedules/day/holidays", json!(["2099-01-02"])),
    );
    for saved in <[_; 4]>::from(saves) {
        saved.unwrap();
    }
    let stored = fixture.stored();
    let workspace = stored.workspace.unwrap();
    let shop = workspace.widgets.iter().find(|w| w.id == "shop").unwrap();
    assert_eq!((&*shop.greetings[0].text, &*shop.color), ("Hi", "#112233"));
    assert_eq!(workspace.hooks[0].url, HOOK_URL);
    let day = stored.schedules.iter().find(|s| s.id == "day").unwrap();
    assert_eq!(day.holidays.len(), 2);

    let (one, other) = tokio::join!(
        save(SARA, "queues/q/name", json!("Help")),
        save(BOSS, "queues/q/name", json!("Care")),
    );
    assert_ne!(one.is_ok(), other.is_ok(), "{one:?} {other:?}");
    let lost = one.and(other).unwrap_err();
    assert_eq!(lost.code(), Code::FailedPrecondition);
    assert_eq!(find_field(&lost), "queues[q].name");
}

async fn check_undo(fixture: &SettingsFixture) {
    let first = fixture.set(SARA, GREETING, json!("Welcome")).await.unwrap();
    fixture.set(BOSS, COLOR, json!("#445566")).await.unwrap();
    let expected = fixture.stored();
    let second = fixture.set(BOSS, GREETING, json!("Howdy")).await.unwrap();

    let history = fixture.list_history(SARA).await;
    assert_eq!(
        (history[2].version, &*history[2].author_name),
        (first.version, "sara")
    );
    assert_eq!(history[2].changes, first.changes);

    let outdated = fixture.undo(SARA, first.version).await.unwrap_err();
    assert_eq!(
        find_field(&outdated),
        "workspace.widgets[shop].greetings[en].text"
    );
    fixture.undo(SARA, second.version).await.unwrap();
    assert_eq!(fixture.stored(), expected);

    // The colour was changed later, and stays.
    let undone = fixture.undo(SARA, first.version).await.unwrap();
    let values: Vec<_> = undone.changes.iter().map(|c| &*c.after_json).collect();
    assert_eq!(values, ["\"Hi\""]);
    assert_eq!(undone.version, fixture.version());
}

async fn check_undo_of_people(fixture: &SettingsFixture) {
    let before = fixture.stored();
    let breaks = json!([{"times": [{"days": ["mon"], "from": "12:00", "to": "12:30"}]}]);
    let team = json!({"id": "day", "queues": ["q"], "schedule": "day", "breaks": breaks});
    let member = Agent {
        team: "day".into(),
        schedule: "day".into(),
        ..before.agents[0].clone()
    };
    let edit = EditRosterRequest {
        teams: parse_configuration(json!({"teams": [team]})).teams,
        agents: vec![member],
        remove_agents: vec!["bruno".into()],
        ..Default::default()
    };

    let version = fixture.edit_people(edit).await.unwrap();
    let after = fixture.stored();
    let undone = fixture.undo(SARA, version).await.unwrap();
    assert_eq!(fixture.stored(), before);
    fixture.undo(SARA, undone.version).await.unwrap();
    assert_eq!(fixture.stored(), after);
}

async fn check_protection(fixture: &SettingsFixture) {
    let refusal = fixture.apply(parse_configuration(build_file())).await;
    let refusal = refusal.unwrap_err();
    for undone in [
        "widgets[shop].greetings[en].text",
        "schedule 'day': the change of holidays",
        "queue 'q': the change of name",
    ] {
        assert!(refusal.message().contains(undone), "{refusal}");
    }

    // Other fields of a widget need no confirmation, even if it is new. Its removal does.
    let widget = json!({"id": "new", "origins": ["https://b.example"], "queues": ["q"]});
    let added = fixture.set(OPERATOR, "workspace/widgets/new", widget).await;
    added.unwrap();
    for id in ["shop", "new"] {
        let path = format!("workspace/widgets/{id}");
        let titled = build_edit(&fixture.stored(), &format!("{path}/title"), json!("Shop"));
        fixture.apply(titled.after.unwrap()).await.unwrap();

        let removed = build_edit(&fixture.stored(), &path, Value::Null);
        let refused = fixture.apply(removed.after.unwrap()).await;
        assert_eq!(error_code(refused), Code::FailedPrecondition);
    }
}
