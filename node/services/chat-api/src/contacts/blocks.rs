//! Sets, lists and ends the blocks of visitors.

use std::sync::Arc;

use meridian_admission::access::Principal;
use meridian_admission::access::chats::ChatCaller;
use meridian_admission::request::{audit_actor, origin_of, principal_of, staff_request_key};
use meridian_core::command::Command;
use meridian_core::ids::{Actor, ChatId, ContactId};
use meridian_core::model::block::{BLOCK_MS, BlockTarget, NewBlock, VisitorBlock};
use meridian_core::model::conversation::Person;
use meridian_core::state::State;
use meridian_engine::convert::block::block_to_api;
use meridian_engine::convert::time_fields::read_duration;
use meridian_proto::livechat::v1 as api;
use meridian_rpc::status::not_found;
use meridian_time::Millis;
use tonic::{Request, Status};

use super::ContactHandler;

/// A staff member who manages blocks.
struct BlockCaller {
    principal: Arc<Principal>,
    chat_caller: ChatCaller,
    /// The name in blocks and in the audit log.
    actor: Actor,
    /// The name in a queue's list of supervisors.
    name: String,
}

impl BlockCaller {
    fn identify(
        principal: Arc<Principal>,
        staff: Option<api::StaffMember>,
    ) -> Result<Self, Status> {
        let staff = staff.unwrap_or_default();
        let actor = match staff.agent_id.as_str() {
            "" => audit_actor(&principal, staff.actor.clone())?,
            agent => Actor::new("agent", agent),
        };

        Ok(Self {
            name: principal.audit_name(staff.actor.clone()),
            chat_caller: ChatCaller::identify(principal.clone(), Some(staff))?,
            principal,
            actor,
        })
    }

    /// Returns true if the caller may see and end a block.
    fn manages(&self, state: &State, block: &VisitorBlock) -> bool {
        let queue = block.queue.as_str();
        match self.chat_caller.participant.person {
            Person::Agent(_) => block.by == self.actor && self.principal.covers_queue(queue),
            _ => self.principal.supervises_queue(state, &self.name, queue),
        }
    }
}

impl ContactHandler {
    pub(super) async fn add_block(
        &self,
        request: Request<api::BlockVisitorRequest>,
    ) -> Result<api::BlockVisitorResponse, Status> {
        let mut origin = origin_of(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let key = staff_request_key(&request.request_id, &request, |r| &mut r.staff)?;
        let caller = BlockCaller::identify(principal, request.staff)?;
        origin.access = caller.chat_caller.to_access();
        let duration_ms = read_duration("duration", request.duration, BLOCK_MS)?;

        // A lagging replica would miss a sign-in, and block the browser alone.
        self.driver.wait_linearizable().await?;
        let id = ChatId::from(request.chat_id);
        let chat = caller
            .chat_caller
            .authorize_proposal(&self.driver, &id)
            .await?;

        let is_anonymous = chat.visitor.as_ref().is_none_or(ContactId::is_anonymous);
        let covers_address = is_anonymous && !request.contact_only;
        let participant = &caller.chat_caller.participant;
        let new = NewBlock {
            chat: id.clone(),
            queue: chat.queue.clone(),
            target: BlockTarget {
                visitor: chat.visitor.clone(),
                source: chat.visit.source.filter(|_| covers_address),
                sender: chat.verified_sender().map(str::to_owned),
            },
            agent: match &participant.person {
                Person::Agent(agent) => Some((agent.clone(), participant.epoch)),
                _ => None,
            },
            duration_ms: duration_ms.unwrap_or(Millis::DAY),
            reason: request.reason,
        };
        let command = Command::BlockVisitor(Box::new(new));
        self.driver
            .write(key, caller.actor, origin, command)
            .await?;

        let state = self.driver.state();
        let block = state.blocks().get(&id);
        Ok(api::BlockVisitorResponse {
            block: block.map(|block| block_to_api(&id, block)),
        })
    }

    pub(super) async fn remove_block(
        &self,
        request: Request<api::UnblockVisitorRequest>,
    ) -> Result<api::UnblockVisitorResponse, Status> {
        let mut origin = origin_of(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let key = staff_request_key(&request.request_id, &request, |r| &mut r.staff)?;
        let caller = BlockCaller::identify(principal, request.staff)?;
        origin.access = caller.chat_caller.to_personal_access();
        let chat = ChatId::from(request.chat_id);

        self.driver.wait_linearizable().await?;
        {
            let state = self.driver.state();
            let block = state.blocks().get(&chat);
            let is_retry = state.requests().find(&caller.actor, &key.id).is_some();
            if !is_retry && !block.is_some_and(|block| caller.manages(&state, block)) {
                return Err(not_found("chat_id", "block", chat.as_str()));
            }
        }

        let command = Command::UnblockVisitor { chat };
        self.driver
            .write(key, caller.actor, origin, command)
            .await?;
        Ok(api::UnblockVisitorResponse {})
    }

    pub(super) async fn read_blocks(
        &self,
        request: Request<api::ListBlocksRequest>,
    ) -> Result<api::ListBlocksResponse, Status> {
        let principal = principal_of(&request);
        let caller = BlockCaller::identify(principal, request.into_inner().staff)?;

        self.driver.wait_linearizable().await?;
        let state = self.driver.state();
        let blocks = state.blocks().iter().rev();
        let managed = blocks.filter(|(_, block)| caller.manages(&state, block));
        Ok(api::ListBlocksResponse {
            blocks: managed.map(|(id, block)| block_to_api(id, block)).collect(),
        })
    }
}
