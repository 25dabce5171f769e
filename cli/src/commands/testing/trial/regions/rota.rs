//! Moves the example's shifts, so that a newcomer sees the same story at any hour.
//!
//! Routing by time zone and a live hand-over both need two offices at work. The two with the most
//! daylight therefore get special hours for today: one stays late, and the next starts early. The
//! newcomer works in the first. Special hours override holidays, and the cluster's time stays true.

use jiff::civil::DateTime;
use jiff::{SignedDuration, Timestamp};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;

use super::OFFICES;
use crate::commands::configuration::config::fetch_latest_config;
use crate::commands::testing::trial::team::WEBSITE_QUEUE;
use crate::commands::{Context, new_request_id};
use crate::error::CliError;

/// The agent whom the newcomer plays.
pub(super) const NEWCOMER: &str = "ana";
/// The queues of the example's widgets. Colleagues serve them only for a hand-over.
const NEWCOMER_QUEUES: [&str; 2] = [WEBSITE_QUEUE, "help"];
/// The usual working day, in minutes since midnight.
const OPENS: i32 = 8 * 60;
const CLOSES: i32 = 18 * 60;
/// An office stays open for at least this many minutes after the last full hour.
const STAY_MINUTES: i32 = 3 * 60;
/// The longest time until an early end. Shifts end on a full minute, so it may be one less.
const NOTICE: SignedDuration = SignedDuration::from_mins(3);

/// Today's shifts of the two offices at work.
#[derive(Clone, Copy)]
pub(super) struct TrialRota {
    /// The newcomer's office, as an index into [`OFFICES`].
    pub office: usize,
    /// The end of that office's day, if it was brought forward.
    pub early_end: Option<Timestamp>,
    planned_at: Timestamp,
}

impl TrialRota {
    /// Chooses the two neighbouring offices that are nearest to the middle of their days.
    pub fn plan(now: Timestamp) -> Self {
        let distance = |office| (count_minutes(office, now) - (OPENS + CLOSES) / 2).abs();
        let rotas = (0..OFFICES.len()).map(|office| Self {
            office,
            early_end: None,
            planned_at: now,
        });

        let best = rotas.min_by_key(|rota| distance(rota.office).max(distance(rota.next_office())));
        best.expect("there are offices")
    }

    /// Ends the day of the newcomer's office in a few minutes.
    pub fn bring_forward(self, now: Timestamp) -> Self {
        Self {
            early_end: self.early_end.or(Some(now + NOTICE)),
            ..self
        }
    }

    /// Returns the office that takes over.
    pub fn next_office(&self) -> usize {
        (self.office + 1) % OFFICES.len()
    }

    /// Stores the shifts, and keeps the newcomer's other changes to the team.
    pub async fn apply(&self, context: &Context) -> Result<(), CliError> {
        let (current, version) = fetch_latest_config(context).await?;
        let mut put = api::Configuration {
            schedules: current.schedules,
            agents: current.agents,
            ..Default::default()
        };
        for schedule in &mut put.schedules {
            self.set_hours(schedule);
        }
        for agent in &mut put.agents {
            self.assign_agent(agent);
        }

        let request = api::ApplyConfigurationRequest {
            request_id: new_request_id(),
            put: Some(put),
            if_version: Some(version),
            overwrite: true,
            ..Default::default()
        };
        context
            .call(request, AdminServiceClient::apply_configuration)
            .await
            .map(drop)
    }

    fn set_hours(&self, schedule: &mut api::Schedule) {
        let mut at_work = [self.office, self.next_office()].into_iter();
        let Some(office) = at_work.find(|office| OFFICES[*office].id == schedule.id) else {
            return;
        };

        let date = to_local(office, self.planned_at).date().to_string();
        let [from, to] = self
            .plan_day(office)
            .map(|minutes| format!("{:02}:{:02}", minutes / 60, minutes % 60));
        schedule.exceptions.retain(|other| other.date != date);
        schedule.exceptions.push(api::ScheduleException {
            date,
            hours: vec![api::Hours { from, to }],
        });
    }

    /// Returns the start and the end of an office's day, in minutes since its midnight.
    fn plan_day(&self, office: usize) -> [i32; 2] {
        let full_hour = count_minutes(office, self.planned_at) / 60 * 60;
        let end = match self.early_end {
            Some(end) if office == self.office => count_minutes(office, end),
            _ => CLOSES.max(full_hour + STAY_MINUTES),
        };
        [OPENS.min(full_hour), end]
    }

    fn assign_agent(&self, agent: &mut api::Agent) {
        if agent.id == NEWCOMER {
            agent.region = OFFICES[self.office].id.to_owned();
            agent.schedule = agent.region.clone();
        }

        let own = OFFICES
            .iter()
            .position(|office| office.colleagues.contains(&agent.id.as_str()));
        if own.is_some() {
            agent
                .queues
                .retain(|queue| !NEWCOMER_QUEUES.contains(&queue.as_str()));
            agent
                .served
                .retain(|served| agent.queues.contains(&served.queue));
        }
        if own == Some(self.next_office()) && self.early_end.is_some() {
            agent.queues.extend(NEWCOMER_QUEUES.map(str::to_owned));
        }
    }
}

fn to_local(office: usize, at: Timestamp) -> DateTime {
    let zone = meridian_calendar::zone(OFFICES[office].time_zone);
    zone.expect("a bundled zone").to_datetime(at)
}

/// Returns the minutes since an office's midnight.
fn count_minutes(office: usize, at: Timestamp) -> i32 {
    let local = to_local(office, at);
    i32::from(local.hour()) * 60 + i32::from(local.minute())
}

#[cfg(test)]
mod tests {
    use super::super::ROTA_LIFETIME;
    use super::*;

    /// Returns the minutes that are left of an office's day, which must have begun.
    fn count_minutes_left(rota: TrialRota, office: usize, at: Timestamp) -> i32 {
        let [from, to] = rota.plan_day(office);
        let now = count_minutes(office, at);

        assert!(from <= now && to <= 24 * 60, "{at}: {from} to {to}");
        assert_eq!(
            to_local(office, at).date(),
            to_local(office, rota.planned_at).date()
        );
        to - now
    }

    #[test]
    fn a_hand_over_is_possible_at_any_time_of_a_year() {
        let new_year: Timestamp = "2027-01-01T00:00:00Z".parse().unwrap();
        for minutes in (0..365 * 24 * 60).step_by(47) {
            let planned_at = new_year + SignedDuration::from_mins(minutes);
            let rota = TrialRota::plan(planned_at);

            for at in [planned_at, planned_at + ROTA_LIFETIME] {
                // A chat of the last 10 minutes stays, and its receiver needs 30 after the notice.
                assert!(count_minutes_left(rota, rota.office, at) > 10, "{at}");
                let early = rota.bring_forward(at);
                assert_eq!(count_minutes_left(early, early.office, at), 3, "{at}");
                assert!(
                    count_minutes_left(early, early.next_office(), at) > 33,
                    "{at}"
                );
            }
        }
    }
}
