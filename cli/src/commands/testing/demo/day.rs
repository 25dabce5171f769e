//! Runs the demo: simulates agents and visitors, kills a region and audits the result.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use meridian_loadgen::clients::agent::SimulatedAgent;
use meridian_loadgen::clients::connection::{ClientRotation, RunEnd, build_rotation};
use meridian_loadgen::clients::recorder::{join_clients, record_task_result};
use meridian_loadgen::clients::visitor::SimulatedVisitor;
use meridian_loadgen::configure::{find_spans, schedules};
use meridian_loadgen::time_scale::TimeScale;
use meridian_local_cluster::LocalCluster;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::time::ToMillis as _;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::audit::audit_run;
use super::display::DemoDisplay;
use super::failover;
use super::final_state::{self, FinalState};
use super::history::DemoHistory;
use super::message_audit::audit_messages;
use super::pace::{DemoPace, convert_cluster_error};
use super::plan::DemoPlan;
use super::report::{DemoReport, FAILOVER_TARGET_MS};
use super::summary::{measure_working_hours, summarize_run};
use crate::error::CliError;
use crate::time::now_ms;

/// Time that clients stay after the day ends. Active chats are then ended and waiting visitors
/// leave.
const WIND_DOWN: Duration = Duration::from_secs(8);
/// Maximum time for the remaining chats to close.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(25);
/// Time from the kill in which slow calls are expected: the node is down, and then catches up.
const OUTAGE_MS: i64 = 12_000;
/// Interval between updates of the progress table.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// Length of the shift that follows the day with `--stay`.
const STAY_MS: i64 = 30 * 86_400_000;

/// The parameters of one demo run.
pub struct DemoRun<'a> {
    /// The organisation and its arrivals.
    pub plan: &'a DemoPlan,
    /// Maps the simulated day to wall-clock time.
    pub scale: &'a TimeScale,
    /// The cluster's regions.
    pub regions: &'a [String],
    /// Random seed.
    pub seed: u64,
    /// True if a region is killed during the run.
    pub kill_region: bool,
    /// True if the round-trip times are the defaults, so the failover target applies.
    pub default_network: bool,
    /// The longest round trip between two regions.
    pub round_trip_max: Duration,
}

impl DemoRun<'_> {
    /// Applies the organisation's configuration to the cluster.
    ///
    /// # Errors
    /// Fails if the cluster rejects it.
    pub async fn configure(&self, nodes: &LocalCluster) -> Result<(), CliError> {
        apply_configuration(nodes, "demo-world", self.plan.to_configuration(self.scale)).await
    }

    /// Gives all agents one long shift after the day. They work until the result is dropped.
    ///
    /// # Errors
    /// Fails if the cluster rejects the shift.
    pub async fn return_to_work(
        &self,
        nodes: &LocalCluster,
    ) -> Result<(watch::Sender<bool>, JoinSet<()>), CliError> {
        let now = now_ms();
        let shifts = vec![api::UtcSpan::from_millis(now, now + STAY_MS)];
        let put = api::Configuration {
            schedules: schedules(&self.plan.organisation, |_| shifts.clone()),
            ..Default::default()
        };
        apply_configuration(nodes, "demo-stay", put).await?;

        let (stop, run_end) = RunEnd::new(self.instant_at(now + STAY_MS));
        let agents = self.spawn_agents(nodes, &run_end, &Arc::default(), |_| shifts.clone());
        Ok((stop, agents))
    }

    /// Returns the wallboard's address on a node that survives. The query gives the simulated time.
    pub fn wallboard_url(&self, nodes: &LocalCluster) -> String {
        let (killed, _) = self.plan.busiest_hour();
        let survivor = nodes.nodes.iter().find(|node| node.region != killed);
        let node = &survivor.unwrap_or(&nodes.nodes[0]).client;
        let TimeScale { began, from, .. } = self.scale;
        let speed = self.scale.span_ms as f64 / self.scale.length_ms as f64;
        format!("{node}/wall?began={began}&from={from}&speed={speed}")
    }

    /// Runs the day to its end. Returns the report and the cluster state that it is based on.
    ///
    /// # Errors
    /// Fails if the cluster stops responding.
    pub async fn run(
        &self,
        nodes: &mut LocalCluster,
        live: &DemoDisplay,
    ) -> Result<(DemoReport, FinalState), CliError> {
        let history = Arc::new(DemoHistory::default());
        let over = self.instant_at(self.scale.end_ms());
        let leave_at = over + WIND_DOWN;
        let (stop, run_end) = RunEnd::new(leave_at);
        let mut agents = self.spawn_agents(nodes, &run_end, &history, |agent| {
            find_spans(&self.plan.organisation, &agent.schedule, self.scale)
        });
        let mut visitors = self.spawn_visitors(nodes, &run_end, &history);

        let lost = async {
            if !self.kill_region {
                return Ok(None);
            }
            let (region, slot) = self.plan.busiest_hour();
            let at = self.instant_at(self.scale.wall_ms(slot));
            let target_ms = self.default_network.then_some(FAILOVER_TARGET_MS);
            let lost = failover::kill_and_restart(nodes, &region, at, target_ms, live).await;
            lost.map(Some)
        };
        let progress = async {
            let mut ticker = tokio::time::interval(REFRESH_INTERVAL);
            while Instant::now() < over {
                ticker.tick().await;
                live.redraw(self.scale, &history, self.regions);
            }
        };
        let (failover, ()) = tokio::join!(lost, progress);
        let failover = failover.map_err(convert_cluster_error)?;
        nodes.check_running().map_err(CliError::from_error)?;

        // Chats continue past midnight, but no new visitors arrive. Do not wait for deferred chats.
        sleep_until(over).await;
        while visitors.len() > history.deferred_count()
            && Instant::now() < leave_at + SETTLE_TIMEOUT
        {
            live.redraw(self.scale, &history, self.regions);
            let mut gone = timeout(REFRESH_INTERVAL, visitors.join_next())
                .await
                .ok()
                .flatten();
            while let Some(ended) = gone {
                record_task_result(&*history, "visitor", ended);
                gone = visitors.try_join_next();
            }
        }
        stop.send_replace(true);
        for (who, tasks) in [("visitor", &mut visitors), ("agent", &mut agents)] {
            join_clients(&*history, who, tasks).await;
        }
        live.clear();
        let entries = history.entries();
        let state = final_state::fetch_final_state(nodes, &entries).await?;
        let agents = &self.plan.organisation.agents;
        let mut report = DemoReport {
            seed: self.seed,
            failover_ms: failover
                .as_ref()
                .filter(|f| f.was_leader)
                .map(|f| f.failover_ms),
            failover,
            pace: DemoPace::judge_calls(&entries.calls, self.plan_outage(), self.round_trip_max),
            language_service_level: final_state::fetch_totals(nodes)
                .await?
                .language_service_level,
            working_hours_share: measure_working_hours(
                &entries,
                &self.plan.organisation,
                self.scale,
            ),
            ..summarize_run(&entries, &state, agents, self.scale)
        };
        let capacities = agents.iter().map(|a| (a.id.as_str(), a.capacity)).collect();
        audit_run(&mut report, &entries, &state, &capacities);
        audit_messages(&mut report, &entries, &state);
        Ok((report, state))
    }

    /// Returns the wall-clock times of the region's outage. They are empty without one.
    fn plan_outage(&self) -> Range<i64> {
        if !self.kill_region {
            return 0..0;
        }
        let (_, slot) = self.plan.busiest_hour();
        let killed = self.scale.wall_ms(slot);
        killed..killed + OUTAGE_MS
    }

    /// Converts a wall-clock time to an [`Instant`]. Returns now for a time in the past.
    fn instant_at(&self, real: i64) -> Instant {
        let ahead = u64::try_from(real - now_ms()).unwrap_or(0);
        Instant::now() + Duration::from_millis(ahead)
    }

    fn spawn_agents(
        &self,
        nodes: &LocalCluster,
        run_end: &RunEnd,
        history: &Arc<DemoHistory>,
        list_shifts: impl Fn(&api::Agent) -> Vec<api::UtcSpan>,
    ) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        let (now, behavior) = (now_ms(), Arc::new(self.plan.behaviour(self.seed)));
        for (number, agent) in self.plan.organisation.agents.iter().enumerate() {
            let shifts = list_shifts(agent)
                .into_iter()
                .filter(|s| s.ends_at.to_millis() > now)
                .map(|s| {
                    (
                        self.instant_at(s.starts_at.to_millis()),
                        self.instant_at(s.ends_at.to_millis()),
                    )
                });
            let agent = SimulatedAgent {
                login: None,
                number: number as u64,
                id: agent.id.clone(),
                shifts: shifts.collect(),
                nodes: rotation_from(nodes, &agent.region, number),
                run_end: run_end.clone(),
                behavior: behavior.clone(),
                recorder: history.clone(),
            };
            tasks.spawn_local(agent.run());
        }
        tasks
    }

    fn spawn_visitors(
        &self,
        nodes: &LocalCluster,
        run_end: &RunEnd,
        history: &Arc<DemoHistory>,
    ) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        let behavior = Arc::new(self.plan.behaviour(self.seed));
        for (number, arrival) in self.plan.arrivals.iter().cloned().enumerate() {
            let visitor = SimulatedVisitor {
                page: None,
                number: number as u64,
                arrives_at: self.instant_at(self.scale.wall_ms(arrival.at_ms)),
                nodes: rotation_from(nodes, arrival.region.as_str(), number),
                arrival,
                run_end: run_end.clone(),
                behavior: behavior.clone(),
                recorder: history.clone(),
            };
            tasks.spawn_local(visitor.run());
        }
        tasks
    }
}

async fn apply_configuration(
    nodes: &LocalCluster,
    request_id: &str,
    put: api::Configuration,
) -> Result<(), CliError> {
    let request = api::ApplyConfigurationRequest {
        request_id: request_id.into(),
        actor: "demo".into(),
        put: Some(put),
        ..Default::default()
    };
    let mut admin =
        AdminServiceClient::new(nodes.nodes[0].channel(0)).max_encoding_message_size(32 << 20);
    let applied = admin.apply_configuration(request).await;
    applied
        .map(drop)
        .map_err(|status| CliError::Failed(format!("the organisation: {}", status.message())))
}

/// Returns a rotation over all nodes, starting with those in `region`.
fn rotation_from(nodes: &LocalCluster, region: &str, number: usize) -> ClientRotation {
    let (near, far): (Vec<_>, Vec<_>) = nodes.nodes.iter().partition(|n| n.region == region);
    let all = near.into_iter().chain(far);
    build_rotation(all.map(|n| n.channel(number)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn records_a_client_panic() {
        let history = DemoHistory::default();
        let mut tasks = JoinSet::new();
        tasks.spawn(async { panic!("on purpose") });
        join_clients(&history, "visitor", &mut tasks).await;
        let errors = history.entries().client_errors;
        assert_eq!(errors.len(), 1);
        assert!(errors[0].contains("on purpose"), "{errors:?}");
    }
}
