//! Polls and watches the cluster, and sends updates to the model.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use tokio::sync::mpsc::Sender;
use tokio::sync::watch;
use tonic::{Code, Streaming};

use super::model::{DataSource, ModelUpdate, StreamUpdate};
use super::nodes::NodePoll;
use crate::args::ConsistencyArgs;
use crate::client::NodeResponse;
use crate::commands::chats_and_agents::{agents, queues};
use crate::commands::configuration::config;
use crate::commands::{Context, cluster};
use crate::error::{CliError, ServerError};

/// Interval between polls of node status.
const NODES_INTERVAL: Duration = Duration::from_secs(2);
/// Timeout for one node's status, so that it does not delay the others for long.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between polls of waiting chats.
const WAITING_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of chats listed per phase; the API's largest page size.
const WAITING_MAX: u32 = 1_000;
/// Interval between checks for a new configuration version.
const CONFIG_INTERVAL: Duration = Duration::from_secs(10);
/// Delay before reopening a broken stream.
const REOPEN_AFTER: Duration = Duration::from_secs(1);

/// Fetches all data once.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn poll_once(context: &Context) -> Result<Vec<ModelUpdate>, CliError> {
    let version = Cell::new(None);
    let (agents, queues, waiting, plan, nodes) = tokio::try_join!(
        all_agents(context),
        queues::fetch_queues(context, ConsistencyArgs::default()),
        fetch_waiting_chats(context),
        fetch_config_if_changed(context, &version),
        async { Ok(poll_nodes(context).await) },
    )?;
    let agents = ModelUpdate::Agents(StreamUpdate::Snapshot(String::new(), agents));
    let queues = ModelUpdate::Queues(StreamUpdate::Snapshot(String::new(), queues));
    Ok(vec![nodes, plan, agents, queues, waiting])
}

/// Sends updates until the receiver is dropped. Retries failed requests indefinitely.
pub async fn poll_forever(context: &Context, updates: &Sender<ModelUpdate>) {
    let version = Cell::new(None);
    let (healthy_tx, healthy) = watch::channel(BTreeSet::new());
    let nodes = async {
        loop {
            let update = poll_nodes(context).await;
            let denied = matches!(update, ModelUpdate::NodesDenied);
            if let ModelUpdate::Nodes(polls) = &update {
                healthy_tx.send_replace(healthy_endpoints(polls));
            }
            if updates.send(update).await.is_err() || denied {
                return;
            }
            tokio::time::sleep(NODES_INTERVAL).await;
        }
    };
    let poll_waiting = async || fetch_waiting_chats(context).await;
    let poll_config = async || fetch_config_if_changed(context, &version).await;
    tokio::join!(
        nodes,
        forward_stream(
            (context, &healthy),
            (updates, DataSource::Agents, ModelUpdate::Agents),
            async |context: &Context| agents::watch_agents(context, "").await,
            async |context: &Context| all_agents(context).await,
        ),
        forward_stream(
            (context, &healthy),
            (updates, DataSource::Queues, ModelUpdate::Queues),
            async |context: &Context| queues::watch_queues(context).await,
            async |context: &Context| queues::fetch_queues(context, ConsistencyArgs::default())
                .await,
        ),
        poll_periodically(
            updates,
            (DataSource::Waiting, WAITING_INTERVAL),
            poll_waiting
        ),
        poll_periodically(updates, (DataSource::Config, CONFIG_INTERVAL), poll_config),
    );
}

/// Returns the endpoints that are ready and have a leader.
fn healthy_endpoints(polls: &[NodePoll]) -> BTreeSet<String> {
    let fit = polls.iter().filter(|said| {
        let status = said.status.as_ref();
        said.stale_ms == 0 && status.is_ok_and(|s| s.leader_id != 0 && s.not_ready.is_empty())
    });
    fit.map(|said| said.endpoint.clone()).collect()
}

async fn poll_periodically(
    updates: &Sender<ModelUpdate>,
    (part, every): (DataSource, Duration),
    fetch: impl AsyncFn() -> Result<ModelUpdate, CliError>,
) {
    loop {
        let result = fetch().await;
        let update =
            result.unwrap_or_else(|failure| ModelUpdate::Failed(part, failure.to_string()));
        if updates.send(update).await.is_err() {
            return;
        }
        tokio::time::sleep(every).await;
    }
}

/// Sends a snapshot, then each change.
///
/// Reopens the stream if it breaks, or if its node becomes unhealthy while another is healthy.
async fn forward_stream<T>(
    (context, fit): (&Context, &watch::Receiver<BTreeSet<String>>),
    (updates, part, to_update): (
        &Sender<ModelUpdate>,
        DataSource,
        impl Fn(StreamUpdate<T>) -> ModelUpdate,
    ),
    open: impl AsyncFn(&Context) -> Result<NodeResponse<Streaming<T>>, CliError>,
    all: impl AsyncFn(&Context) -> Result<Vec<T>, CliError>,
) {
    let listen = async || {
        let mut fit = fit.clone();
        let context = Context {
            cluster: context.cluster.with_preferred(&fit.borrow()),
            output: context.output.clone(),
        };
        let NodeResponse {
            value: mut stream,
            endpoint,
            ..
        } = open(&context).await?;
        // The stream does not mark the end of its initial items. A separate list is needed to drop
        // removed ones.
        let mut news = StreamUpdate::Snapshot(endpoint.clone(), all(&context).await?);
        loop {
            if updates.send(to_update(news)).await.is_err() {
                return Ok::<(), CliError>(());
            }
            let unfit = fit.wait_for(|fit| !fit.is_empty() && !fit.contains(&endpoint));
            let next = tokio::select! {
                next = stream.message() => next,
                _ = unfit => {
                    let why = format!("{endpoint} is unhealthy; switching to another node");
                    return Err(CliError::Failed(why));
                }
            };
            news = match next {
                Ok(Some(item)) => StreamUpdate::Changed(item),
                Ok(None) => return Err(CliError::Failed(format!("{endpoint} closed the stream"))),
                Err(status) => {
                    let error = ServerError::new(&status, &endpoint);
                    return Err(CliError::Server(Box::new(error)));
                }
            };
        }
    };
    while let Err(failure) = listen().await {
        if updates
            .send(ModelUpdate::Failed(part, failure.to_string()))
            .await
            .is_err()
        {
            return;
        }
        tokio::time::sleep(REOPEN_AFTER).await;
    }
}

async fn all_agents(context: &Context) -> Result<Vec<api::AgentState>, CliError> {
    agents::fetch_agents(context, api::ListAgentsRequest::default()).await
}

/// Fetches waiting and offered chats.
async fn fetch_waiting_chats(context: &Context) -> Result<ModelUpdate, CliError> {
    let list = async |phase: api::ChatPhase| {
        let request = api::ListChatsRequest {
            page_size: WAITING_MAX,
            phase: phase.into(),
            ..Default::default()
        };
        let call = context.call(request, SupervisorServiceClient::list_chats);
        call.await
    };
    let (waiting, offered) =
        tokio::try_join!(list(api::ChatPhase::Waiting), list(api::ChatPhase::Offered))?;
    let more = [&waiting, &offered].map(|page| !page.next_page_token.is_empty());
    let chats = waiting.chats.into_iter().chain(offered.chats);
    Ok(ModelUpdate::Waiting(chats.collect(), more.contains(&true)))
}

/// Fetches the configuration if its version differs from `known`, and updates `known`.
async fn fetch_config_if_changed(
    context: &Context,
    known: &Cell<Option<u64>>,
) -> Result<ModelUpdate, CliError> {
    let request = api::GetConfigurationRequest {
        page_size: 1,
        ..Default::default()
    };
    let call = context.call(request, AdminServiceClient::get_configuration);
    let version = call.await?.version;
    if known.get() == Some(version) {
        return Ok(ModelUpdate::Config(None));
    }
    let plan = config::fetch_config(context, ConsistencyArgs::default()).await?;
    known.set(Some(version));
    Ok(ModelUpdate::Config(Some(Box::new(plan))))
}

async fn poll_nodes(context: &Context) -> ModelUpdate {
    let answers = cluster::leader_faults::fetch_full_statuses(
        &context.cluster.with_max_timeout(NODE_TIMEOUT),
    )
    .await;
    let closed = |failure: &CliError| match failure {
        CliError::Server(error) => error.code == Code::PermissionDenied,
        _ => false,
    };
    if answers
        .iter()
        .any(|(_, answer)| answer.as_ref().is_err_and(closed))
    {
        return ModelUpdate::NodesDenied;
    }
    let to_poll = |(endpoint, answer): (_, Result<NodeResponse<_>, CliError>)| NodePoll {
        endpoint,
        stale_ms: answer.as_ref().map_or(0, |a| a.stale_ms.unwrap_or(0)),
        status: answer
            .map(|a| a.value)
            .map_err(|f| cluster::failure_reason(&f)),
    };
    ModelUpdate::Nodes(answers.into_iter().map(to_poll).collect())
}
