//! Asks the cluster, once or for ever, and tells what it says.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use tokio::sync::mpsc::Sender;
use tokio::sync::watch;
use tonic::{Code, Streaming};

use super::model::{Heard, News, Part};
use super::nodes::Said;
use crate::args::ConsistencyArgs;
use crate::client::{NodeResponse, supervisor_client};
use crate::commands::{Context, agents, cluster, config, queues};
use crate::error::{CliError, ServerError};

/// Between two rounds of asking every node.
const NODES_EVERY: Duration = Duration::from_secs(2);
/// A node that takes longer is silent: the others must not wait for it.
const NODE_MAX: Duration = Duration::from_secs(3);
/// Between two looks at the chats that wait.
const WAITING_EVERY: Duration = Duration::from_secs(5);
/// Chats of one phase that are listed; the API gives no more at once.
const WAITING_MAX: u32 = 1_000;
/// Between two looks at whether the configuration has changed.
const PLAN_EVERY: Duration = Duration::from_secs(10);
/// Before a stream that broke is opened again.
const REOPEN_AFTER: Duration = Duration::from_secs(1);

/// Everything as it is now.
///
/// # Errors
/// When the cluster cannot be asked or refuses.
pub async fn once(context: &Context) -> Result<Vec<Heard>, CliError> {
    let version = Cell::new(None);
    let (agents, queues, waiting, plan, nodes) = tokio::try_join!(
        all_agents(context),
        queues::fetch_queues(context, ConsistencyArgs::default()),
        waiting(context),
        plan(context, &version),
        async { Ok(nodes(context).await) },
    )?;
    let agents = Heard::Agents(News::All(String::new(), agents));
    let queues = Heard::Queues(News::All(String::new(), queues));
    Ok(vec![nodes, plan, agents, queues, waiting])
}

/// Tells what changes until nobody listens. What cannot be had is asked for again and again.
pub async fn forever(context: &Context, tell: &Sender<Heard>) {
    let version = Cell::new(None);
    let (fits, fit) = watch::channel(BTreeSet::new());
    let nodes = async {
        loop {
            let heard = nodes(context).await;
            let closed = matches!(heard, Heard::NodesClosed);
            if let Heard::Nodes(said) = &heard {
                fits.send_replace(fit_of(said));
            }
            if tell.send(heard).await.is_err() || closed {
                return;
            }
            tokio::time::sleep(NODES_EVERY).await;
        }
    };
    let ask_waiting = async || waiting(context).await;
    let ask_plan = async || plan(context, &version).await;
    tokio::join!(
        nodes,
        follow(
            (context, &fit),
            (tell, Part::Agents, Heard::Agents),
            async |context: &Context| agents::watch_agents(context, "").await,
            async |context: &Context| all_agents(context).await,
        ),
        follow(
            (context, &fit),
            (tell, Part::Queues, Heard::Queues),
            async |context: &Context| queues::watch_queues(context).await,
            async |context: &Context| queues::fetch_queues(context, ConsistencyArgs::default()).await,
        ),
        again(tell, (Part::Waiting, WAITING_EVERY), ask_waiting),
        again(tell, (Part::Plan, PLAN_EVERY), ask_plan),
    );
}

/// The endpoints whose nodes know how things stand.
fn fit_of(said: &[Said]) -> BTreeSet<String> {
    let fit = said.iter().filter(|said| {
        let status = said.status.as_ref();
        said.stale_ms == 0 && status.is_ok_and(|s| s.leader_id != 0 && s.not_ready.is_empty())
    });
    fit.map(|said| said.endpoint.clone()).collect()
}

async fn again(
    tell: &Sender<Heard>,
    (part, every): (Part, Duration),
    ask: impl AsyncFn() -> Result<Heard, CliError>,
) {
    loop {
        let heard = ask().await;
        let heard = heard.unwrap_or_else(|failure| Heard::Failed(part, failure.to_string()));
        if tell.send(heard).await.is_err() {
            return;
        }
        tokio::time::sleep(every).await;
    }
}

/// Tells of all there are, then of each one that changes. Where the stream breaks, or its node falls silent or loses the
/// cluster while another is fit, it is opened again at the next.
async fn follow<T>(
    (context, fit): (&Context, &watch::Receiver<BTreeSet<String>>),
    (tell, part, heard): (&Sender<Heard>, Part, impl Fn(News<T>) -> Heard),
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
        // The stream begins with all there are too, but does not say where they end; what went since the last one would stay.
        let mut news = News::All(endpoint.clone(), all(&context).await?);
        loop {
            if tell.send(heard(news)).await.is_err() {
                return Ok::<(), CliError>(());
            }
            let unfit = fit.wait_for(|fit| !fit.is_empty() && !fit.contains(&endpoint));
            let next = tokio::select! {
                next = stream.message() => next,
                _ = unfit => {
                    let why = format!("{endpoint} has lost the cluster; another node is asked");
                    return Err(CliError::Failed(why));
                }
            };
            news = match next {
                Ok(Some(item)) => News::Changed(item),
                Ok(None) => return Err(CliError::Failed(format!("{endpoint} closed the stream"))),
                Err(status) => {
                    let error = ServerError::new(&status, &endpoint);
                    return Err(CliError::Server(Box::new(error)));
                }
            };
        }
    };
    while let Err(failure) = listen().await {
        if tell
            .send(Heard::Failed(part, failure.to_string()))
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

/// Chats that wait, and those that are on offer.
async fn waiting(context: &Context) -> Result<Heard, CliError> {
    let list = async |phase: api::ChatPhase| {
        let request = api::ListChatsRequest {
            page_size: WAITING_MAX,
            phase: phase.into(),
            ..Default::default()
        };
        let call = context.cluster.call(request, async |channel, request| {
            supervisor_client(channel).list_chats(request).await
        });
        Ok::<_, CliError>(call.await?.value)
    };
    let (waiting, offered) =
        tokio::try_join!(list(api::ChatPhase::Waiting), list(api::ChatPhase::Offered))?;
    let more = [&waiting, &offered].map(|page| !page.next_page_token.is_empty());
    let chats = waiting.chats.into_iter().chain(offered.chats);
    Ok(Heard::Waiting(chats.collect(), more.contains(&true)))
}

/// The configuration, unless it is of the version known, which it then is.
async fn plan(context: &Context, known: &Cell<Option<u64>>) -> Result<Heard, CliError> {
    let request = api::GetConfigurationRequest {
        page_size: 1,
        ..Default::default()
    };
    let call = context.cluster.call(request, async |channel, request| {
        AdminServiceClient::new(channel)
            .get_configuration(request)
            .await
    });
    let version = call.await?.value.version;
    if known.get() == Some(version) {
        return Ok(Heard::Plan(None));
    }
    let plan = config::fetch_config(context, ConsistencyArgs::default()).await?;
    known.set(Some(version));
    Ok(Heard::Plan(Some(Box::new(plan))))
}

async fn nodes(context: &Context) -> Heard {
    let answers = cluster::fetch_all_statuses(&context.cluster.with_max_timeout(NODE_MAX)).await;
    let closed = |failure: &CliError| match failure {
        CliError::Server(error) => error.code == Code::PermissionDenied,
        _ => false,
    };
    if answers
        .iter()
        .any(|(_, answer)| answer.as_ref().is_err_and(closed))
    {
        return Heard::NodesClosed;
    }
    let said = |(endpoint, answer): (_, Result<NodeResponse<_>, CliError>)| Said {
        endpoint,
        stale_ms: answer.as_ref().map_or(0, |a| a.stale_ms.unwrap_or(0)),
        status: answer.map(|a| a.value).map_err(|f| cluster::failure_reason(&f)),
    };
    Heard::Nodes(answers.into_iter().map(said).collect())
}
