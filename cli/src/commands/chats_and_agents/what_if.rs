//! `meridian agents what-if` and `meridian agents fairness`.

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;
use serde::Serialize;

use super::agents;
use crate::args::ConsistencyArgs;
use crate::client::supervisor_client;
use crate::commands::Context;
use crate::completers;
use crate::error::CliError;
use crate::json;
use crate::render::summarize_chat;
use crate::time::format_millis;

/// Arguments of `meridian agents what-if`.
#[derive(Debug, Args)]
pub struct WhatIfArgs {
    /// Agent id
    #[arg(add = completers::agent_ids())]
    agent_id: String,
    /// Assume that the agent also takes chats off shift
    #[arg(long)]
    overtime: bool,
}

/// Arguments of `meridian agents fairness`.
#[derive(Debug, Args)]
pub struct FairnessArgs {
    /// Only agents of this region
    #[arg(long, value_name = "ID", add = completers::region_ids())]
    region: Option<String>,
    #[command(flatten)]
    read: ConsistencyArgs,
}

/// Shows the chats that an agent would be offered after signing on.
pub(super) async fn show_what_if(context: &Context, args: WhatIfArgs) -> Result<(), CliError> {
    let agent = args.agent_id.clone();
    let request = api::WhatIfRequest {
        agent_id: args.agent_id,
        overtime: args.overtime,
    };
    let call = context.cluster.call(request, async |channel, request| {
        supervisor_client(channel).what_if(request).await
    });
    let response = call.await?.value;

    context
        .output
        .print_document(&response, || render_what_if(&response, &agent))
}

fn render_what_if(response: &api::WhatIfResponse, agent: &str) -> String {
    let load = format!("{}/{}", response.load, response.capacity);
    let mut text = match response.offered.len() {
        0 => format!("agent {agent} would be offered nothing now\n"),
        n => format!("agent {agent} would be offered {n} now, and carry {load}\n"),
    };

    for chat in &response.offered {
        text += &format!("  {}\n", summarize_chat(chat));
    }
    for chat in &response.ineligible {
        let api::Candidate { reason, rule, .. } = chat.candidate.clone().unwrap_or_default();
        text += &format!("  not chat {}: {reason} ({rule})\n", chat.chat_id);
    }
    text
}

/// One agent's counts and share of chats.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AgentShare {
    agent_id: String,
    stats: api::AgentStats,
    /// Mean time from acceptance to the end of wrap-up; `None` if no chat was handled.
    #[serde(
        rename = "averageHandleTime",
        serialize_with = "json::serialize_optional_duration"
    )]
    handle_mean_ms: Option<u64>,
    /// The agent's share of all accepted chats.
    percent: f64,
}

/// The distribution of chats over agents.
#[derive(Serialize)]
struct FairnessReport {
    agents: Vec<AgentShare>,
    /// Gini coefficient: 0 if all shares are equal, near 1 if one agent has all chats.
    gini: f64,
}

/// Returns the Gini coefficient: `Σ (2i − n − 1) xᵢ / (n Σ xᵢ)`, with x ascending and i from 1.
fn gini(mut values: Vec<u64>) -> f64 {
    values.sort_unstable();
    let (n, sum) = (values.len() as f64, values.iter().sum::<u64>() as f64);
    if sum == 0.0 {
        return 0.0;
    }
    let ranked = values.iter().enumerate();
    let weighed: f64 = ranked
        .map(|(i, x)| (2.0 * (i as f64 + 1.0) - n - 1.0) * *x as f64)
        .sum();
    weighed / (n * sum)
}

/// Shows how evenly chats were distributed.
pub(super) async fn show_fairness(context: &Context, args: FairnessArgs) -> Result<(), CliError> {
    let request = api::ListAgentsRequest {
        consistency: args.read.consistency(),
        region_id: args.region.unwrap_or_default(),
        ..Default::default()
    };
    let report = compute_fairness(agents::fetch_agents(context, request).await?);
    context.output.print_document(&report, || report.render())
}

fn compute_fairness(agents: Vec<api::AgentState>) -> FairnessReport {
    let accepted = |a: &api::AgentState| a.stats.unwrap_or_default().accepted;
    let all: u64 = agents.iter().map(accepted).sum();
    let gini = gini(agents.iter().map(accepted).collect());
    let part = |a: api::AgentState| {
        let t = a.stats.unwrap_or_default();
        AgentShare {
            agent_id: a.agent_id,
            stats: t,
            handle_mean_ms: t.total_handle_time.to_millis().checked_div(t.handled),
            percent: if all == 0 {
                0.0
            } else {
                t.accepted as f64 * 100.0 / all as f64
            },
        }
    };
    FairnessReport {
        agents: agents.into_iter().map(part).collect(),
        gini,
    }
}

impl FairnessReport {
    fn render(&self) -> String {
        let mut text = format!(
            "{:<20} {:>7} {:>9} {:>9} {:>8} {:>8} {:>9} {:>7}\n",
            "AGENT", "OFFERS", "ACCEPTED", "DECLINED", "MISSED", "HANDLED", "MEAN", "SHARE"
        );
        for a in &self.agents {
            let mean = a
                .handle_mean_ms
                .map_or("-".to_owned(), |ms| format_millis(ms / 1000 * 1000));
            text += &format!(
                "{:<20} {:>7} {:>9} {:>9} {:>8} {:>8} {mean:>9} {:>6.1}%\n",
                a.agent_id,
                a.stats.offers,
                a.stats.accepted,
                a.stats.declined,
                a.stats.missed,
                a.stats.handled,
                a.percent
            );
        }
        text + &format!(
            "spread (Gini) {:.2}: 0 = all alike, 1 = one has all\n",
            self.gini
        )
    }
}

#[cfg(test)]
mod tests {
    use meridian_proto::time::to_duration;

    use super::*;

    #[test]
    fn gini_grows_with_inequality() {
        assert_eq!(gini(vec![5, 5, 5]), 0.0);
        assert_eq!(gini(vec![0, 0]), 0.0);
        assert_eq!(gini(vec![]), 0.0);
        assert_eq!(gini(vec![0, 0, 0, 8]), 0.75);
        assert!(gini(vec![1, 2, 3]) < gini(vec![1, 1, 4]));
    }

    #[test]
    fn computes_each_agents_share() {
        let agent = |id: &str, accepted| api::AgentState {
            agent_id: id.to_owned(),
            stats: Some(api::AgentStats {
                accepted,
                offers: accepted + 1,
                handled: accepted,
                total_handle_time: to_duration(accepted * 61_500),
                ..Default::default()
            }),
            ..Default::default()
        };
        let report = compute_fairness(vec![agent("ana", 3), agent("ben", 1)]);
        assert_eq!(
            (report.agents[0].percent, report.agents[1].percent),
            (75.0, 25.0)
        );
        assert_eq!(report.agents[0].handle_mean_ms, Some(61_500));
        assert_eq!(
            report.render(),
            "AGENT                 OFFERS  ACCEPTED  DECLINED   MISSED  HANDLED      MEAN   SHARE\n\
             ana                        4         3         0        0        3      1m1s   75.0%\n\
             ben                        2         1         0        0        1      1m1s   25.0%\n\
             spread (Gini) 0.25: 0 = all alike, 1 = one has all\n"
        );
    }
}
