//! Measures start, snapshot and copy times against the number of closed chats.

pub mod fill;

use std::time::Duration;

use anyhow::{Context as _, ensure};
use meridian_local_cluster::{Distance, LocalCluster, NodePlacement};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::privacy_service_client::PrivacyServiceClient;
use tokio::time::Instant;

use super::BenchContext;
use super::restart::launch;
use super::visitor::start_chat_request;
use crate::cluster::{BenchCluster, connect};
use crate::report::{GoalResult, Section, Table, figure, median};

const HOW: &str = "Closed chats of 20 messages are written straight into the archive of a stopped node, \
    50,000 a day. The times thus show a node after its daily run; chats of the current day add to \
    a snapshot. A start is timed from launch after SIGKILL until the node accepts a chat. A copy \
    is timed from adding an empty learner until it has applied the snapshot.";
const BASELINE_CHATS: usize = 1_000;
/// Messages per chat.
const MESSAGES: usize = 20;
const ROUNDS: usize = 9;
const RATIO_GOAL: f64 = 1.5;
/// Log entries between snapshots. A new node needs a snapshot once the log is purged.
const SNAPSHOT_EVERY: usize = 100;
const COPY_TIMEOUT: Duration = Duration::from_secs(600);

/// A one-node cluster with an archive, and its times in ms.
struct GrownNode {
    cluster: BenchCluster,
    chats: usize,
    bytes: u64,
    starts: Vec<f64>,
    snapshots: Vec<f64>,
}

/// Compares a node with many closed chats to one with few.
pub async fn measure_growth(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut few = GrownNode::create(bench, BASELINE_CHATS).await?;
    let mut many = GrownNode::create(bench, bench.either(20_000, 1_000_000)).await?;
    for round in 0..ROUNDS {
        few.measure_round(round).await?;
        many.measure_round(round).await?;
    }
    let columns = [
        "closed chats",
        "archive, MiB",
        "start, ms",
        "snapshot, ms",
        "copy, s",
        "copy, chats/s",
        "copy, MiB/s",
    ];
    let mut table = Table::new("", &columns);
    for node in [&mut few, &mut many] {
        let seconds = node.measure_copy(bench).await?.as_secs_f64();
        let (chats, mib) = (node.chats as f64, node.bytes as f64 / f64::from(1 << 20));
        table.row(
            [
                chats,
                mib,
                median(&node.starts),
                median(&node.snapshots),
                seconds,
                chats / seconds,
                mib / seconds,
            ]
            .map(figure),
        );
    }
    // A snapshot has no goal, because it lists each archive file and must grow with them.
    let baseline = median(&few.starts);
    let ratios = Vec::from_iter(many.starts.iter().map(|time| time / baseline));
    let label = format!(
        "start with {} closed chats, against {BASELINE_CHATS}",
        many.chats
    );
    let reaches = vec![GoalResult::ratio_at_most(&label, &ratios, RATIO_GOAL)];
    few.cluster.stop().await;
    many.cluster.stop().await;
    Ok(Section {
        title: "Growth with closed chats".to_owned(),
        how: HOW.to_owned(),
        tables: vec![table],
        reaches,
        ..Default::default()
    })
}

impl GrownNode {
    async fn create(bench: &BenchContext, chats: usize) -> anyhow::Result<Self> {
        let arguments = [format!("--snapshot-every={SNAPSHOT_EVERY}")];
        let mut cluster = BenchCluster::start_local(bench, 1, &arguments).await?;
        let mut visitors = api::visitor_service_client::VisitorServiceClient::new(
            cluster.nodes.nodes[0].channel(0),
        );
        for number in 0..SNAPSHOT_EVERY {
            visitors
                .start_chat(start_chat_request(format!("open-{number}"), String::new()))
                .await?;
        }
        cluster.nodes.kill(0).await?;
        let began = Instant::now();
        let bytes = fill::fill_archive(&cluster.nodes.nodes[0].data, chats, MESSAGES).await?;
        eprintln!("wrote {chats} closed chats in {:.1?}", began.elapsed());
        Ok(Self {
            cluster,
            chats,
            bytes,
            starts: Vec::new(),
            snapshots: Vec::new(),
        })
    }

    async fn measure_round(&mut self, round: usize) -> anyhow::Result<()> {
        self.starts
            .push(launch(&mut self.cluster, round).await?.as_secs_f64() * 1e3);
        let mut admin = AdminServiceClient::new(connect(&self.cluster.uris()[0]).await?);
        let began = Instant::now();
        admin.create_snapshot(api::CreateSnapshotRequest {}).await?;
        self.snapshots.push(began.elapsed().as_secs_f64() * 1e3);
        self.cluster.nodes.kill(0).await?;
        Ok(())
    }

    /// Returns the time that an empty learner needs to catch up. Checks that it has the last chat.
    async fn measure_copy(&mut self, bench: &BenchContext) -> anyhow::Result<Duration> {
        launch(&mut self.cluster, ROUNDS).await?;
        let dir = bench.temp_dir()?;
        // Only the second node starts, because id 1 is taken.
        let placements = ["unused", "learner"].map(|name| NodePlacement::new(name, "here"));
        let mut new = LocalCluster::prepare(
            bench.node.clone(),
            dir.path(),
            &placements,
            Distance::None,
            &[],
        )
        .await?;
        new.launch(1)?;
        new.wait_until("the learner to start", COPY_TIMEOUT, async |nodes| {
            nodes[1].status().await.map(drop)
        })
        .await?;
        let mut admin = AdminServiceClient::new(connect(&self.cluster.uris()[0]).await?);
        let began = Instant::now();
        admin
            .add_learner(api::AddLearnerRequest {
                member: Some(new.nodes[1].member()),
            })
            .await?;
        let copied =
            new.wait_until(
                "the learner to catch up",
                COPY_TIMEOUT,
                async |nodes| match nodes[1].status().await?.applied_index {
                    0 => Err("it has no snapshot".to_owned()),
                    _ => Ok(()),
                },
            );
        copied.await?;
        let took = began.elapsed();

        let request = api::ExportVisitorRequest {
            visitor_id: fill::visitor_id(self.chats - 1),
            ..Default::default()
        };
        let export = PrivacyServiceClient::new(new.nodes[1].channel(0))
            .export_visitor(request)
            .await;
        let (mut parts, mut messages) = (export.context("cannot read the copy")?.into_inner(), 0);
        while let Some(part) = parts.message().await? {
            messages += part
                .messages
                .iter()
                .filter(|entry| !entry.text.is_empty())
                .count();
        }
        ensure!(
            messages == MESSAGES,
            "the last chat arrived with {messages} messages"
        );
        new.stop().await;
        Ok(took)
    }
}
