//! Removes everything that runs have added to a cluster, and closes their chats.
//!
//! The marks in the configuration are the only record. Any later process can therefore clean up
//! after a killed run, and repeating a cleanup is safe.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use meridian_client::error_reason;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;
use meridian_proto::livechat::v1::account_service_client::AccountServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use serde::Serialize;
use tonic::{Code, Status};

use super::failover::FailoverCaller;
use super::{ACTOR, AGENTS_AT_ONCE, ChannelPool, TargetCluster, connect_admin, is_key_of_run};
use crate::additions::{Additions, find_additions, hide_queues};
use crate::clients::pages::crowd::SUPERVISOR_PREFIX;
use crate::error::LoadError;

/// Maximum attempts to remove the objects. A chat may change its phase while others are listed.
const ROUNDS_MAX: usize = 8;
/// Chats that are closed concurrently.
const CLOSES_AT_ONCE: usize = 32;
/// Chats per request for a list.
const PAGE_SIZE: u32 = 1_000;
const OPEN_PHASES: [api::ChatPhase; 7] = [
    api::ChatPhase::Waiting,
    api::ChatPhase::Offered,
    api::ChatPhase::Active,
    api::ChatPhase::WrapUp,
    api::ChatPhase::Deferred,
    api::ChatPhase::Pending,
    api::ChatPhase::Escalated,
];

/// The work that a cleanup did.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CleanupCounts {
    /// Chats that were still open.
    pub closed_chats: usize,
    /// Queues of load tests.
    pub removed_queues: usize,
    /// Agents of load tests.
    pub removed_agents: usize,
}

/// Removes the objects, keys and accounts of all earlier runs, and closes their chats.
///
/// # Errors
/// [`LoadError::Unreachable`], [`LoadError::Denied`], or [`LoadError::Rejected`] if something is left.
pub async fn clean_up(pools: Vec<ChannelPool>) -> Result<CleanupCounts, LoadError> {
    TargetCluster::discover(pools).await?.clean_up().await
}

impl TargetCluster {
    pub(crate) async fn clean_up(&self) -> Result<CleanupCounts, LoadError> {
        let mut cleaner = self.build_cleaner();
        let counts = cleaner.remove_objects().await.map_err(convert_error)?;
        cleaner.delete_keys().await.map_err(convert_error)?;
        cleaner.delete_supervisors().await.map_err(convert_error)?;
        Ok(counts)
    }

    /// Cleans up before a run. Keys stay, because another share may have made its own already.
    pub(crate) async fn remove_leftovers(&self) -> Result<(), LoadError> {
        let removed = self.build_cleaner().remove_objects().await;
        removed.map(drop).map_err(convert_error)
    }

    fn build_cleaner(&self) -> Cleaner {
        Cleaner {
            nodes: FailoverCaller::new(self),
        }
    }
}

/// Works through any node that answers, because the run may have outlived some.
#[derive(Clone)]
struct Cleaner {
    nodes: FailoverCaller,
}

impl Cleaner {
    async fn remove_objects(&mut self) -> Result<CleanupCounts, Status> {
        let mut counts = CleanupCounts::default();
        let mut rounds = 1;
        loop {
            let known = self.nodes.read_configuration().await?;
            let additions = find_additions(&known.objects);
            counts.removed_queues = counts.removed_queues.max(additions.queues.len());
            counts.removed_agents = counts.removed_agents.max(additions.agents.len());

            for queue in &additions.queues {
                counts.closed_chats += self.close_chats(queue).await?;
            }
            let hidden = hide_queues(&known.objects.queues);
            match self.apply_removal(additions, hidden, known.version).await {
                Err(status) if rounds < ROUNDS_MAX && may_pass(&status) => rounds += 1,
                result => return result.map(|()| counts),
            }
        }
    }

    /// Closes a queue's open chats, and returns their number.
    async fn close_chats(&mut self, queue: &str) -> Result<usize, Status> {
        let mut closed = 0;
        for phase in OPEN_PHASES {
            let mut request = api::ListChatsRequest {
                queue_id: queue.to_owned(),
                phase: phase.into(),
                page_size: PAGE_SIZE,
                ..Default::default()
            };
            loop {
                let page = self
                    .nodes
                    .call(request.clone(), |channel, request| async move {
                        let client = SupervisorServiceClient::new(channel);
                        let mut client = client.max_decoding_message_size(super::MESSAGE_BYTES_MAX);
                        client.list_chats(request).await
                    });
                let page = page.await?;

                closed += page.chats.len();
                let closes = page
                    .chats
                    .into_iter()
                    .map(|c| self.clone().close_chat(c.chat_id));
                let closes = stream::iter(closes).buffer_unordered(CLOSES_AT_ONCE);
                closes.try_collect::<()>().await?;
                if page.next_page_token.is_empty() {
                    break;
                }
                request.page_token = page.next_page_token;
            }
        }
        Ok(closed)
    }

    async fn close_chat(mut self, chat_id: String) -> Result<(), Status> {
        let request = api::CloseChatRequest {
            request_id: uuid::Uuid::now_v7().to_string(),
            supervisor_id: ACTOR.to_owned(),
            chat_id,
            reason: "the load test has ended".to_owned(),
            last_seen_number: None,
        };
        let closed = self.nodes.call(request, |channel, request| async move {
            SupervisorServiceClient::new(channel)
                .close_chat(request)
                .await
        });

        match closed.await {
            // The chat has closed by itself.
            Err(status) if error_reason(&status) == "CONFLICT" => Ok(()),
            result => result.map(drop),
        }
    }

    /// Removes the agents in batches, hides the queues, and removes them with the other objects.
    async fn apply_removal(
        &mut self,
        own: Additions,
        hidden: api::Configuration,
        mut version: u64,
    ) -> Result<(), Status> {
        let batches = own.agents.chunks(AGENTS_AT_ONCE);
        let mut requests = Vec::from_iter(batches.map(|some| api::ApplyConfigurationRequest {
            remove_agents: some.to_vec(),
            ..Default::default()
        }));
        if !hidden.queues.is_empty() {
            requests.push(api::ApplyConfigurationRequest {
                put: Some(hidden),
                overwrite: true,
                ..Default::default()
            });
        }
        let rest = api::ApplyConfigurationRequest {
            put: own.workspace.map(|workspace| api::Configuration {
                workspace: Some(workspace),
                ..Default::default()
            }),
            remove_queues: own.queues,
            remove_regions: own.regions,
            remove_schedules: own.schedules,
            ..Default::default()
        };
        if rest != api::ApplyConfigurationRequest::default() {
            requests.push(rest);
        }

        for mut request in requests {
            request.request_id = uuid::Uuid::now_v7().to_string();
            request.actor = ACTOR.to_owned();
            request.if_version = Some(version);
            let applied = self.nodes.call(request, |channel, request| async move {
                connect_admin(channel).apply_configuration(request).await
            });
            version = applied.await?.version;
        }
        Ok(())
    }

    async fn delete_keys(&mut self) -> Result<(), Status> {
        let listed = self
            .nodes
            .call(api::ListApiKeysRequest {}, |channel, request| async move {
                AccessServiceClient::new(channel)
                    .list_api_keys(request)
                    .await
            });

        for key in listed.await?.api_keys.into_iter().filter(has_id_of_share) {
            let request = api::DeleteApiKeyRequest {
                request_id: uuid::Uuid::now_v7().to_string(),
                api_key_id: key.api_key_id,
                actor: ACTOR.to_owned(),
            };
            let deleted = self.nodes.call(request, |channel, request| async move {
                AccessServiceClient::new(channel)
                    .delete_api_key(request)
                    .await
            });
            deleted.await?;
        }
        Ok(())
    }

    /// Deletes the accounts of simulated supervisors. An agent's account goes with the agent.
    async fn delete_supervisors(&mut self) -> Result<(), Status> {
        let listed = self
            .nodes
            .call(api::ListAccountsRequest {}, |channel, request| async move {
                AccountServiceClient::new(channel)
                    .list_accounts(request)
                    .await
            });

        for account in listed
            .await?
            .accounts
            .into_iter()
            .filter(is_supervisor_of_run)
        {
            let request = api::DeleteAccountRequest {
                request_id: uuid::Uuid::now_v7().to_string(),
                name: account.name,
                actor: ACTOR.to_owned(),
            };
            let deleted = self.nodes.call(request, |channel, request| async move {
                AccountServiceClient::new(channel)
                    .delete_account(request)
                    .await
            });
            deleted.await?;
        }
        Ok(())
    }
}

/// Returns true for a run's key, such as `load-1`.
fn has_id_of_share(key: &api::ApiKey) -> bool {
    let parts = key.api_key_id.split_once('-');
    is_key_of_run(key) && parts.is_some_and(|(name, n)| name == ACTOR && n.parse::<u32>().is_ok())
}

/// Returns true for a run's supervisor, such as `load-supervisor-1`.
fn is_supervisor_of_run(account: &api::Account) -> bool {
    let number = account.name.strip_prefix(SUPERVISOR_PREFIX);
    account.email.is_empty() && number.is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Returns true if another change came first, or if a chat may still have been open.
fn may_pass(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::FailedPrecondition | Code::InvalidArgument
    )
}

fn convert_error(status: Status) -> LoadError {
    super::rejection_error("the cleanup", &status)
}
