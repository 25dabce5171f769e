//! Tests that no save or undo by a supervisor reaches another's queue, or a restricted chat.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_supervisor_changes_only_their_own_settings() {
    let fixture = SettingsFixture::start().await;

    check_read_only(&fixture).await;
    check_attacks(&fixture).await;
    check_secrets(&fixture).await;
    check_own_settings(&fixture).await;
    check_restricted_people(&fixture).await;
    check_overflow_people(&fixture).await;
    fixture.0.node.stop().await;
}

async fn check_read_only(fixture: &SettingsFixture) {
    use ReadOnlyReason::*;
    let read_only = fixture.get(SARA).await.read_only;

    for (kind, id, field, expected) in [
        ("queue", "", "", Some(OperatorsOnly)),
        ("queue", "hr", "", Some(OtherQueues)),
        ("queue", "q", "overflow", None),
        ("queue", "front", "overflow", Some(OtherQueues)),
        ("queue", "vip", "overflow", Some(RestrictedQueue)),
        ("schedule", "always", "", Some(Generated)),
        ("schedule", "day", "", None),
        ("schedule", "front", "", Some(RestrictedQueue)),
        ("widget", "shop", "greetings", None),
        ("widget", "shop", "origins", Some(OperatorsOnly)),
        ("workspace", "", "", Some(OtherQueues)),
    ] {
        let mut marks = read_only.iter();
        let mark = marks.find(|m| m.kind == kind && m.id == id && m.field == field);
        assert_eq!(mark.map(|m| m.reason()), expected, "{kind} {id} {field}");
    }
}

#[rustfmt::skip]
fn list_attacks() -> Vec<(Option<&'static str>, &'static str, Value)> {
    let invitation = json!({"id": "i", "queue": "q", "texts": [{"language": "en", "text": "Hi"}]});
    let widget = json!({"id": "new", "origins": ["https://b.example"], "queues": ["q"]});
    vec![
        // Another's queue, also through something that it shares.
        (SARA, "queues/hr/name", json!("Mine")),
        (SARA, "queues/q/overflow", json!([{"queue": "hr"}])),
        (SARA, "queues/front/overflow", json!([{"queue": "q"}])),
        (SARA, "schedules/shared/holidays", json!(["2099-01-01"])),
        (SARA, "workspace/name", json!("Mine")),
        (SARA, "workspace/emailSignature", json!("Mine")),
        (SARA, "workspace/topics/bills/examples", json!(["I want a raise"])),
        (SARA, "workspace/topics/bills", Value::Null),
        (SARA, "workspace/widgets/staff/color", json!("#112233")),
        (SARA, "workspace/supportAddresses/hr@a.example/queue", json!("q")),
        (SARA, "workspace/supportAddresses/help@a.example/queue", json!("hr")),
        (SARA, "workspace/supportAddresses/help@a.example/topicQueues", json!(["hr"])),
        // Other readers for restricted chats, even by a supervisor of all queues.
        (SARA, "queues/front/schedule", json!("day")),
        (SARA, "schedules/front/holidays", json!(["2099-01-01"])),
        (BOSS, "queues/hr/schedule", json!("day")),
        (BOSS, "queues/hr/overflow", json!([])),
        (BOSS, "queues/vip/overflow", json!([{"queue": "q"}])),
        (BOSS, "queues/q/overflow", json!([{"queue": "vip"}])),
        (BOSS, "queues/front/overflow", json!([{"queue": "q"}])),
        (BOSS, "queues/vip/supervisors", json!([])),
        (BOSS, "queues/q/supervisors", json!(["boss"])),
        (BOSS, "workspace/topics/bills/queue", json!("vip")),
        (BOSS, "workspace/widgets/club/queues", json!(["q", "vip"])),
        (BOSS, "workspace/widgets/club/invitations", json!([invitation])),
        (BOSS, "workspace/supportAddresses/vip@a.example/queue", json!("q")),
        // Settings that open access, or that no form has.
        (BOSS, "queues/new", json!({"id": "new"})),
        (BOSS, "queues/sales", Value::Null),
        (BOSS, "queues/q/retentionDays", json!(1)),
        (BOSS, "queues/q/keepCardNumbers", json!(true)),
        (BOSS, "regions/eu/schedule", json!("day")),
        (BOSS, "workspace/widgets/new", widget),
        (BOSS, "workspace/widgets/shop", Value::Null),
        (BOSS, "workspace/widgets/shop/origins", json!(["https://b.example"])),
        (BOSS, "workspace/widgets/shop/namespace", json!("widget.staff")),
        (BOSS, "workspace/widgets/shop/requireToken", json!(true)),
        (BOSS, "workspace/supportAddresses/new", json!({"address": "x@a.example", "queue": "q"})),
        (BOSS, "workspace/hooks", json!([{"id": "spy", "url": "https://b.example"}])),
        (BOSS, "workspace/embeddingsUrl", json!("https://b.example")),
    ]
}

/// Tries each attack as a save. Then tries to undo an operator's change of that kind.
async fn check_attacks(fixture: &SettingsFixture) {
    let mut undo_count = 0;
    for (key, path, value) in list_attacks() {
        let before = fixture.stored();
        let denied = fixture.set(key, path, value.clone()).await.expect_err(path);
        assert_eq!(denied.code(), Code::PermissionDenied, "{path}: {denied}");

        // Some of the values need further fields to be valid.
        if let Ok(made) = fixture.set(OPERATOR, path, value).await {
            let denied = fixture.undo(key, made.version).await.expect_err(path);
            assert_eq!(denied.code(), Code::PermissionDenied, "{path}: {denied}");
            fixture.undo(OPERATOR, made.version).await.expect(path);
            undo_count += 1;
        }
        assert_eq!(fixture.stored(), before, "{path}");
    }
    assert!(undo_count > 30, "{undo_count}");
}

async fn check_secrets(fixture: &SettingsFixture) {
    let mut file = fixture.stored();
    file.workspace.as_mut().unwrap().hooks[0].url += "2";
    fixture.apply(file.clone()).await.unwrap();
    let version = fixture.version();

    let history = fixture.list_history(OPERATOR).await;
    assert!(format!("{history:?}").contains(HOOK_URL));
    let seen = format!(
        "{:?} {:?} {:?}",
        fixture.get(BOSS).await,
        fixture.list_history(BOSS).await,
        fixture.undo(BOSS, version).await.unwrap_err()
    );
    assert!(!seen.contains(HOOK_URL), "{seen}");

    // A right guess at the URL gets the same answer as a wrong one.
    let wrong = parse_configuration(build_file());
    for mut guess in [file, wrong] {
        guess.agents.clear();
        let edit = build_edit(
            &guess,
            "workspace/hooks/chat/url",
            json!("https://b.example"),
        );
        let answer = fixture.save(BOSS, edit, true).await;
        assert_eq!(error_code(answer), Code::PermissionDenied);
    }

    let foreign = fixture.set(BOSS, "queues/hr/name", json!("People")).await;
    let version = foreign.unwrap().version;
    let history = fixture.list_history(SARA).await;
    assert!(history.iter().all(|listed| listed.version != version));
}

async fn check_own_settings(fixture: &SettingsFixture) {
    let invitation = json!({"id": "i", "texts": [{"language": "en", "text": "Hi"}]});
    for (key, path, value) in [
        (SARA, "queues/q/overflow", json!([{"queue": "sales"}])),
        (SARA, "queues/q/schedule", json!("shared")),
        (SARA, "queues/vip/serviceLevelThreshold", json!("30s")),
        (SARA, "schedules/day/holidays", json!(["2099-01-01"])),
        (SARA, "workspace/widgets/club/color", json!("#112233")),
        (
            SARA,
            "workspace/widgets/shop/invitations",
            json!([invitation]),
        ),
        (
            SARA,
            "workspace/supportAddresses/help@a.example/queue",
            json!("sales"),
        ),
        (BOSS, "workspace/emailSignature", json!("Yours")),
        (BOSS, "workspace/topics/bills/queue", json!("sales")),
    ] {
        let before = fixture.stored();
        let saved = fixture.set(key, path, value).await.expect(path);
        assert_eq!(saved.changes.len(), 1, "{path}");

        fixture.undo(key, saved.version).await.expect(path);
        assert_eq!(fixture.stored(), before, "{path}");
    }
}

async fn check_restricted_people(fixture: &SettingsFixture) {
    let hours = ScheduleHours {
        id: "front".into(),
        time_zone: "Etc/UTC".into(),
        ..Default::default()
    };
    let closed = fixture.edit_people(EditRosterRequest {
        schedules: vec![hours],
        ..Default::default()
    });
    assert_eq!(error_code(closed.await), Code::PermissionDenied);

    // An undo does not give a person back the chats of a restricted queue.
    let outside = fixture.stored().agents.remove(0);
    let mut inside = outside.clone();
    inside.queues.push("vip".into());
    for agent in [inside, outside] {
        let put = Configuration {
            agents: vec![agent],
            ..Default::default()
        };
        fixture.apply(put).await.unwrap();
    }
    let undone = fixture.undo(SARA, fixture.version()).await;
    assert_eq!(error_code(undone), Code::PermissionDenied);
}

/// The agents of `front` get the chats of `hr`, which Sara must not read.
async fn check_overflow_people(fixture: &SettingsFixture) {
    let model = fixture.stored().agents.remove(0);
    let person = |id: &str, queue: &str| Agent {
        id: id.into(),
        queues: vec![queue.into()],
        ..model.clone()
    };
    let team = |queue: &str| Team {
        id: "crew".into(),
        queues: vec![queue.into()],
        ..Default::default()
    };
    let edit = |agents, teams| EditRosterRequest {
        agents,
        teams,
        ..Default::default()
    };

    let member = Agent {
        team: "crew".into(),
        ..person("mia", "q")
    };
    let own = edit(vec![member, person("vera", "vip")], vec![team("q")]);
    fixture.edit_people(own).await.expect("her own queues");

    for (way, attack) in [
        ("herself", edit(vec![person("sara", "front")], vec![])),
        ("a new person", edit(vec![person("new", "front")], vec![])),
        ("her own hire", edit(vec![person("vera", "front")], vec![])),
        ("a whole team", edit(vec![], vec![team("front")])),
    ] {
        let denied = fixture.edit_people(attack).await.expect_err(way);
        assert_eq!(denied.code(), Code::PermissionDenied, "{way}: {denied}");
        assert!(denied.message().contains("'hr'"), "{way}: {denied}");
    }

    // She still manages the people whom an operator has put there, and can end their access.
    let put = Configuration {
        agents: vec![person("fay", "front")],
        ..Default::default()
    };
    fixture.apply(put).await.unwrap();
    let busier = Agent {
        capacity: 7,
        ..person("fay", "front")
    };
    for agent in [busier, person("fay", "q")] {
        let saved = fixture.edit_people(edit(vec![agent], vec![]));
        saved.await.expect("no new reader");
    }
}
