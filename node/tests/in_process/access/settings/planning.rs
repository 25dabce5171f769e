//! Tests that planning a change is bounded, and does not hold up the cluster's commands.

use std::pin::pin;

use parking_lot::RwLockReadGuard;

use super::*;

fn build_schedules(count: usize) -> Configuration {
    let week = json!([{"days": ["mon", "tue", "wed", "thu"], "from": "09:00", "to": "17:00"}]);
    let schedule = |n| json!({"id": format!("s{n}"), "timeZone": "Europe/Berlin", "week": week});
    parse_configuration(json!({"schedules": Vec::from_iter((0..count).map(schedule))}))
}

fn add_schedules(count: usize) -> SettingsEdit {
    SettingsEdit {
        before: None,
        after: Some(build_schedules(count)),
    }
}

/// Makes a call, and checks that the state is unlocked for most of its time.
async fn check_unlocked<T>(fixture: &SettingsFixture, call: impl Future<Output = T>) -> T {
    let lock = RwLockReadGuard::rwlock(&fixture.0.node.driver().state());
    let mut call = pin!(call);
    let mut samples = 0;
    let mut locked = 0;

    loop {
        if let Ok(result) = tokio::time::timeout(Duration::from_millis(1), &mut call).await {
            assert!(locked * 3 <= samples, "locked in {locked} of {samples}");
            return result;
        }
        samples += 1;
        locked += u32::from(lock.is_locked());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_change_is_planned_outside_the_lock() {
    let fixture = SettingsFixture::start().await;

    let dry_run = fixture.save(SARA, add_schedules(200), true);
    check_unlocked(&fixture, dry_run).await.unwrap();

    let hours = build_schedules(200).schedules.into_iter();
    let hours = hours.map(|schedule| ScheduleHours {
        id: schedule.id,
        time_zone: schedule.time_zone,
        week: schedule.week,
        ..Default::default()
    });
    let dry_run = fixture.edit_people(EditRosterRequest {
        schedules: hours.collect(),
        dry_run: true,
        ..Default::default()
    });
    check_unlocked(&fixture, dry_run).await.unwrap();

    let request = ApplyConfigurationRequest {
        request_id: "large".into(),
        put: Some(build_schedules(200)),
        dry_run: true,
        ..Default::default()
    };
    let mut client = AdminServiceClient::new(fixture.0.channel.clone());
    let dry_run = client.apply_configuration(with_token(request, OPERATOR));
    check_unlocked(&fixture, dry_run).await.unwrap();
    fixture.0.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_supervisors_change_has_a_bounded_number_of_schedules() {
    let fixture = SettingsFixture::start().await;

    let rejection = fixture.save(SARA, add_schedules(1_000), true).await;
    assert_eq!(find_field(&rejection.unwrap_err()), "schedules");

    // Each break group is a copy of its team's schedule.
    let teams = (0..6).map(|number| Team {
        id: format!("team-{number}"),
        schedule: "day".into(),
        breaks: vec![BreakGroup::default(); 96],
        ..Default::default()
    });
    let rejection = fixture.edit_people(EditRosterRequest {
        teams: teams.collect(),
        ..Default::default()
    });
    assert_eq!(find_field(&rejection.await.unwrap_err()), "schedules");
    fixture.0.node.stop().await;
}
