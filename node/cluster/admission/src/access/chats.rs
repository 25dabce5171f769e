//! The permission to read a conversation. The routing core decides the permission to write.
#![deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]

use std::sync::Arc;

use meridian_core::behaviour::access::readers::{concerns_agent, holds_chat, is_open_to_agent};
use meridian_core::command::Command;
use meridian_core::ids::{Actor, AgentId, ChatId, ContactId};
use meridian_core::limits::AUDIT_BYTES_MAX;
use meridian_core::model::CloseTarget;
use meridian_core::model::conversation::{EntryList, Participant, Person, VisitorProof};
use meridian_core::model::scope::{AccessHolder, CallerAccess, SessionScope};
use meridian_core::state::{Chat, State};
use meridian_engine::contacts::{find_record, is_in_thread};
use meridian_engine::driver::Driver;
use meridian_proto::scope::QueueScope;

use meridian_identity::credentials::AccessRole;
use meridian_proto::livechat::v1::StaffMember;
use meridian_rpc::status::{invalid, not_found, permission_denied, reject_status, unauthenticated};
use tonic::Status;

use super::audit::record_action;
use super::widget::VisitorAccess;
use super::{Principal, Scope};

/// The kind of a supervisor's actor.
const SUPERVISOR_KIND: &str = "supervisor";

impl Principal {
    /// Returns false if the principal's API key is made for other queues.
    pub fn covers_queue(&self, queue: &str) -> bool {
        self.queues.is_empty() || self.queues.iter().any(|own| own.as_str() == queue)
    }

    /// Returns true if the principal, acting under `name`, may read and manage a queue's chats.
    pub fn supervises_queue(&self, state: &State, name: &str, queue: &str) -> bool {
        if self.role != AccessRole::Supervisor {
            return self.role == AccessRole::Operator;
        }
        self.covers_queue(queue) && state.admits_supervisor(&queue.into(), name)
    }

    /// Returns the limits that hold for all of the principal's commands: the queues of a key, and
    /// the proof of a visitor.
    pub fn to_access(&self) -> CallerAccess {
        let holder = match &self.scope {
            Scope::Widget(proof) => Some(match &**proof {
                VisitorAccess::Signed(contact) => AccessHolder::Contact(contact.clone()),
                VisitorAccess::Browser(token) => AccessHolder::Contact(token.contact()),
                VisitorAccess::Link(link) => link.to_holder(),
            }),
            Scope::One(name) if self.role == AccessRole::Visitor => {
                ContactId::from_given(&self.namespace, name).map(AccessHolder::Contact)
            }
            Scope::Any | Scope::One(_) | Scope::Team(_) | Scope::Chat(_) | Scope::Anonymous => None,
        };
        let scope = (!self.queues.is_empty()).then(|| SessionScope {
            queues: self.queues.iter().cloned().collect(),
        });
        CallerAccess { scope, holder }
    }

    /// Returns the limits of the commands that the principal gives as the supervisor `name`.
    pub fn to_supervisor_access(&self, name: &str) -> CallerAccess {
        let is_limited = self.role != AccessRole::Operator;
        CallerAccess {
            holder: is_limited.then(|| AccessHolder::Supervisor(name.to_owned())),
            ..self.to_access()
        }
    }

    /// Rejects a widget's proof. A chat token would outlast its sign-out or its link.
    pub fn check_may_issue_token(&self) -> Result<(), Status> {
        match self.scope {
            Scope::Widget(_) => Err(permission_denied("a widget cannot issue tokens")),
            Scope::Any | Scope::One(_) | Scope::Team(_) | Scope::Chat(_) | Scope::Anonymous => {
                Ok(())
            }
        }
    }

    /// Checks that the principal, acting under `name`, may close or reopen a queue or a region.
    pub fn check_may_close(
        &self,
        state: &State,
        name: &str,
        target: &CloseTarget,
    ) -> Result<(), Status> {
        let is_supervised = match target {
            CloseTarget::Queue(id) => self.supervises_queue(state, name, id.as_str()),
            CloseTarget::Region(_) => false,
        };
        let is_locked = state.is_closed_by_operator(target);

        let problem = match self.role {
            AccessRole::Operator => return Ok(()),
            _ if !is_supervised => "you do not supervise",
            _ if is_locked => "an operator has closed",
            AccessRole::Node
            | AccessRole::Visitor
            | AccessRole::Wallboard
            | AccessRole::Agent
            | AccessRole::Auditor
            | AccessRole::Supervisor => return Ok(()),
        };
        Err(permission_denied(format!(
            "{problem} {target}; ask an operator"
        )))
    }

    /// Returns the queues whose past the principal may see, including removed ones.
    pub fn queue_scope(&self, state: &State) -> QueueScope {
        let all = state.queues_ever().map(|queue| queue.id.to_string());
        match self.role {
            AccessRole::Operator => QueueScope::All,
            AccessRole::Supervisor => {
                let name = self.audit_name(String::new());
                let own = all.filter(|queue| self.supervises_queue(state, &name, queue));
                QueueScope::Only(own.collect())
            }
            AccessRole::Node
            | AccessRole::Visitor
            | AccessRole::Wallboard
            | AccessRole::Agent
            | AccessRole::Auditor => {
                if self.queues.is_empty() {
                    return QueueScope::All;
                }
                QueueScope::Only(all.filter(|queue| self.covers_queue(queue)).collect())
            }
        }
    }

    /// Returns the queues in which the principal may read the chats that `agent` answered.
    pub fn answered_scope(&self, state: &State, agent: &AgentId) -> QueueScope {
        let all = state.queues().keys();
        let readable = all.filter(|queue| {
            self.covers_queue(queue.as_str()) && is_open_to_agent(state, queue, agent)
        });
        QueueScope::Only(readable.map(ToString::to_string).collect())
    }

    /// Returns the queues whose chats the principal may look up as `agent`.
    pub fn served_scope(&self, state: &State, agent: &AgentId) -> QueueScope {
        let all = state.queues().keys();
        let served = all.filter(|queue| {
            self.covers_queue(queue.as_str()) && state.is_queue_member(agent, queue)
        });
        QueueScope::Only(served.map(ToString::to_string).collect())
    }

    /// Returns the current queues that the principal supervises. A name in a request adds none.
    pub fn list_supervised_queues(&self, state: &State) -> Vec<String> {
        let name = self.audit_name(String::new());
        let all = state.queues().keys().map(ToString::to_string);
        all.filter(|queue| self.supervises_queue(state, &name, queue))
            .collect()
    }

    /// Audits that the principal reads excerpts of chats. Returns the number of records written.
    ///
    /// # Errors
    /// A record cannot be written. The excerpts must then not be shown.
    pub async fn audit_excerpts(&self, driver: &Driver, chats: &[&str]) -> Result<u64, Status> {
        // An unauthenticated caller has no name for the audit record.
        if self.name.is_empty() {
            return Ok(0);
        }

        let mut actions: Vec<String> = Vec::new();
        for chat in chats {
            let addition = format!(", '{chat}'");
            match actions.last_mut() {
                Some(last) if last.len() + addition.len() <= AUDIT_BYTES_MAX => *last += &addition,
                _ => actions.push(format!("read excerpts of chats '{chat}'")),
            }
        }

        let actor = format!("{}:{}", self.role.as_str(), self.audit_name(String::new()));
        let records = actions
            .into_iter()
            .map(|action| record_action(driver, Actor::from(actor.as_str()), action, ""));
        let written = futures::future::try_join_all(records).await?;
        Ok(written.into_iter().map(u64::from).sum())
    }
}

/// A principal that acts as a visitor, an agent or a supervisor.
#[derive(Clone, Debug)]
pub struct ChatCaller {
    principal: Arc<Principal>,
    /// The person that the principal acts as.
    pub participant: Participant,
    /// True if an agent may read every chat of their queues.
    is_lookup: bool,
}

impl ChatCaller {
    /// Checks that a principal may act as `staff`, or as a visitor if that is `None`.
    ///
    /// # Errors
    /// PERMISSION_DENIED, or INVALID_FIELD if a staff member does not fill in `staff`.
    pub fn identify(principal: Arc<Principal>, staff: Option<StaffMember>) -> Result<Self, Status> {
        use AccessRole::{Agent, Operator, Supervisor, Visitor};
        let participant = match (principal.role, staff) {
            (Visitor | Operator, None) => Participant::VISITOR,
            (Agent | Supervisor | Operator, Some(staff)) if !staff.agent_id.is_empty() => {
                principal.check_agent(&staff.agent_id)?;
                Participant {
                    person: Person::Agent(staff.agent_id.into()),
                    epoch: staff.epoch,
                }
            }
            (Supervisor | Operator, Some(staff)) => {
                let actor = format!("{SUPERVISOR_KIND}:{}", principal.audit_name(staff.actor));
                Participant {
                    person: Person::Supervisor(actor.into()),
                    epoch: 0,
                }
            }
            (Agent, _) => return Err(invalid("staff.agent_id", "is missing; give your agent id")),
            (Supervisor, None) => {
                return Err(invalid("staff", "is missing; only visitors omit it"));
            }
            _ => {
                return Err(permission_denied(
                    "your role cannot act as this participant",
                ));
            }
        };
        Ok(Self {
            principal,
            participant,
            is_lookup: false,
        })
    }

    /// Lets an agent read every chat of their queues. A key for all agents gains nothing, because
    /// the audit record must name a person.
    pub fn allow_lookup(mut self) -> Self {
        self.is_lookup = matches!(self.principal.scope, Scope::One(_));
        self
    }

    /// Returns the limits of a command whose own rules decide an agent's part in the chat.
    pub fn to_access(&self) -> CallerAccess {
        match &self.participant.person {
            Person::Supervisor(actor) => {
                let name = actor.strip_kind(SUPERVISOR_KIND).unwrap_or_default();
                self.principal.to_supervisor_access(name)
            }
            Person::Agent(_) | Person::Visitor => self.principal.to_access(),
        }
    }

    /// Returns the limits of a command that names no agent, such as an edit of a contact.
    pub fn to_personal_access(&self) -> CallerAccess {
        let mut access = self.to_access();
        if let Person::Agent(id) = &self.participant.person {
            access.holder = Some(AccessHolder::Agent(id.clone()));
        }
        access
    }

    /// Returns the name under which limits count a staff member; `None` for others and operators.
    ///
    /// A supervisor's key may act under any name, so the key counts.
    pub fn name_limited_staff(&self) -> Option<String> {
        match &self.participant.person {
            Person::Agent(agent) => Some(format!("agent:{agent}")),
            Person::Supervisor(_) if self.principal.role != AccessRole::Operator => {
                Some(format!("{SUPERVISOR_KIND}:{}", self.principal.name))
            }
            Person::Supervisor(_) | Person::Visitor => None,
        }
    }

    /// Returns the proof with which the caller writes as a visitor.
    pub fn proof(&self) -> VisitorProof {
        match &self.principal.scope {
            Scope::Widget(access) => access.proof(),
            Scope::Any | Scope::One(_) | Scope::Team(_) | Scope::Chat(_) | Scope::Anonymous => {
                VisitorProof::Other
            }
        }
    }

    /// Returns true if the credential may learn which chats exist.
    pub fn is_unrestricted(&self) -> bool {
        let Principal {
            role,
            scope,
            queues,
            ..
        } = &*self.principal;
        *role == AccessRole::Operator || *scope == Scope::Any && queues.is_empty()
    }

    /// Returns true if the caller may read a list of an open or closed chat.
    pub fn may_read(&self, state: &State, chat: &Chat, list: EntryList) -> bool {
        let public = list == EntryList::Public;
        self.covers_chat(state, chat)
            && match &self.participant.person {
                Person::Visitor => public,
                Person::Agent(id) => state.agents().get(id).is_some_and(|agent| {
                    (public || !agent.config.bot) && concerns_agent(state, chat, id)
                        || self.is_lookup && state.is_queue_member(id, &chat.queue)
                }),
                Person::Supervisor(_) => true,
            }
    }

    /// Returns the chat whose contact record the caller sees beside `chat`, which they may read.
    pub async fn find_readable_record(
        &self,
        driver: &Driver,
        chat: Arc<Chat>,
    ) -> Result<Arc<Chat>, Status> {
        let record = find_record(driver, chat.clone()).await?;
        let is_readable = self.may_read(&driver.state(), &record, EntryList::Public);
        Ok(if is_readable { record } else { chat })
    }

    /// Returns true if the credential extends to a chat, whatever the caller's part in it.
    fn covers_chat(&self, state: &State, chat: &Chat) -> bool {
        let (principal, queue) = (&self.principal, chat.queue.as_str());
        principal.covers_queue(queue)
            && match (&self.participant.person, &principal.scope) {
                _ if principal.role == AccessRole::Operator => true,
                (Person::Supervisor(actor), _) => {
                    let name = actor.strip_kind(SUPERVISOR_KIND).unwrap_or_default();
                    principal.supervises_queue(state, name, queue)
                }
                (Person::Agent(_), _) => true,
                (Person::Visitor, Scope::Any) => {
                    let namespace = chat.visitor.as_ref().map_or("", |id| id.split().0);
                    namespace.is_empty() || namespace == principal.namespace
                }
                (Person::Visitor, Scope::Chat(own)) => *own == chat.id,
                (Person::Visitor, Scope::One(visitor)) => {
                    ContactId::from_given(&principal.namespace, visitor) == chat.visitor
                }
                (Person::Visitor, Scope::Widget(access)) => access.covers(chat),
                (Person::Visitor, _) => false,
            }
    }

    /// Returns true if the caller takes part in a chat, or did so.
    pub fn takes_part(&self, state: &State, chat: &Chat) -> bool {
        let principal = &self.principal;
        let person = &self.participant.person;
        let is_own_name =
            matches!(person, Person::Agent(id) if principal.scope == Scope::One(id.to_string()));
        // An operator can pose as anybody. Only operators name contacts without a namespace.
        let is_operators_chat = chat
            .visitor
            .as_ref()
            .is_some_and(|id| id.split().0.is_empty());
        let is_genuine = principal.role != AccessRole::Operator || is_own_name || is_operators_chat;

        match person {
            Person::Visitor => is_genuine,
            Person::Agent(id) => {
                is_genuine && (holds_chat(state, chat, id) || chat.was_owned_by(id))
            }
            Person::Supervisor(actor) => chat.supervisions.iter().any(|own| own.who == *actor),
        }
    }

    /// Audits that the caller passes a conversation on, unless they are its visitor.
    ///
    /// `occasion` tells a new action from a retry.
    ///
    /// # Errors
    /// The record cannot be written. The action must then not happen.
    pub async fn audit_sharing(
        &self,
        driver: &Driver,
        chat: &Chat,
        action: &str,
        occasion: &str,
    ) -> Result<(), Status> {
        if self.participant.person == Person::Visitor && self.takes_part(&driver.state(), chat) {
            return Ok(());
        }
        self.audit_action(driver, &chat.id, action, occasion).await
    }

    /// Audits that the caller reads a chat in which they take no part.
    ///
    /// # Errors
    /// The record cannot be written. The chat must then not be shown.
    pub async fn audit_read(&self, driver: &Driver, chat: &ChatId) -> Result<(), Status> {
        self.audit_action(driver, chat, "read", "").await
    }

    async fn audit_action(
        &self,
        driver: &Driver,
        chat: &ChatId,
        action: &str,
        occasion: &str,
    ) -> Result<(), Status> {
        // An unauthenticated caller has no name for the audit record.
        if self.principal.name.is_empty() {
            return Ok(());
        }

        let given = match &self.participant.person {
            Person::Visitor => "",
            Person::Agent(id) => id.as_str(),
            Person::Supervisor(actor) => actor.strip_kind(SUPERVISOR_KIND).unwrap_or_default(),
        };
        let name = self.principal.audit_name(given.to_owned());
        let actor = format!("{}:{name}", self.principal.role.as_str());
        let action = format!("{action} chat '{chat}'");
        // Boxed to keep the future of a participant's read small.
        Box::pin(record_action(driver, actor.into(), action, occasion)).await?;
        Ok(())
    }

    /// Returns an open or closed chat if the caller may read one of its lists.
    ///
    /// The audit log records the read first, unless the caller takes part in the chat.
    ///
    /// # Errors
    /// - PERMISSION_DENIED. Only unrestricted callers get NOT_FOUND for an unknown chat.
    /// - UNAUTHENTICATED for a visitor's token, 30 days after the chat has closed.
    pub async fn authorize_read(
        &self,
        driver: &Driver,
        id: &ChatId,
        list: EntryList,
    ) -> Result<Arc<Chat>, Status> {
        let now = driver.now();
        let expires = match self.principal.scope {
            Scope::Chat(_) | Scope::Widget(_) => true,
            Scope::Any | Scope::One(_) | Scope::Team(_) | Scope::Anonymous => false,
        };
        let check = |state: &State, chat: &Chat| {
            require_access(self.may_read(state, chat, list))?;
            if expires && !is_in_thread(chat, now) {
                return Err(expired_token());
            }
            Ok(())
        };
        let chat = self.find_checked_chat(driver, id, check).await?;

        let takes_part = self.takes_part(&driver.state(), &chat);
        if !takes_part {
            self.audit_read(driver, &chat.id).await?;
        }
        Ok(chat)
    }

    /// Returns the current form of a chat like [`Self::authorize_read`]. An assist stands for its
    /// original chat.
    ///
    /// # Errors
    /// PERMISSION_DENIED or NOT_FOUND.
    pub async fn authorize_original(
        &self,
        driver: &Driver,
        id: ChatId,
    ) -> Result<Arc<Chat>, Status> {
        driver.wait_linearizable().await?;
        self.authorize_named_chat(driver, id).await
    }

    /// Returns a chat like [`Self::authorize_original`], for a caller who only shows its details.
    ///
    /// It does not ask the leader about a chat that this node streams to its holder.
    ///
    /// # Errors
    /// PERMISSION_DENIED or NOT_FOUND.
    pub async fn authorize_details(
        &self,
        driver: &Driver,
        id: ChatId,
    ) -> Result<Arc<Chat>, Status> {
        if !self.holds_chat_here(driver, &id) {
            driver.wait_linearizable().await?;
        }
        self.authorize_named_chat(driver, id).await
    }

    /// Returns true if the caller holds the chat or its offer, in a session on this node.
    ///
    /// Returns false on a node that knows that it lags: the chat may have another holder by now.
    fn holds_chat_here(&self, driver: &Driver, id: &ChatId) -> bool {
        let Person::Agent(agent) = &self.participant.person else {
            return false;
        };
        if driver.lifecycle().stale_since().is_some() {
            return false;
        }

        let node = driver.node_id();
        let state = driver.state();
        let chat = state.chats().get(id);
        let session_node = state.agents().get(agent).and_then(|own| own.node);
        session_node == Some(node) && chat.is_some_and(|chat| chat.holders().contains(agent))
    }

    /// Authorizes the read of a chat, or of an assist's original chat.
    async fn authorize_named_chat(&self, driver: &Driver, id: ChatId) -> Result<Arc<Chat>, Status> {
        let named = driver.state().chats().get(&id).cloned();
        let assist = named.and_then(|chat| chat.assist.clone());

        let id = assist.map_or(id, |(original, _)| original);
        self.authorize_read(driver, &id, EntryList::Public).await
    }

    /// Returns a chat if the caller may append to a list now. For work that bypasses the log.
    ///
    /// # Errors
    /// PERMISSION_DENIED, NOT_FOUND, NOT_PARTICIPANT, CHAT_CLOSED or SESSION_FENCED.
    pub async fn authorize_write(
        &self,
        driver: &Driver,
        id: &ChatId,
        list: EntryList,
    ) -> Result<Arc<Chat>, Status> {
        let check = |state: &State, chat: &Chat| {
            require_access(self.covers_chat(state, chat))?;
            let allowed = state.check_may_write(chat, &self.participant, list);
            allowed.map_err(|r| reject_status(&r))
        };
        self.find_checked_chat(driver, id, check).await
    }

    /// Returns an open or closed chat if the caller may propose a command for it.
    ///
    /// # Errors
    /// PERMISSION_DENIED or NOT_FOUND.
    pub async fn authorize_proposal(
        &self,
        driver: &Driver,
        id: &ChatId,
    ) -> Result<Arc<Chat>, Status> {
        let check = |state: &State, chat: &Chat| require_access(self.covers_chat(state, chat));
        self.find_checked_chat(driver, id, check).await
    }

    /// Returns a chat that passes `check`. Catches up before it rejects, because this replica may
    /// lag.
    async fn find_checked_chat(
        &self,
        driver: &Driver,
        id: &ChatId,
        check: impl Fn(&State, &Chat) -> Result<(), Status>,
    ) -> Result<Arc<Chat>, Status> {
        require_access(!matches!(&self.principal.scope, Scope::Chat(own) if own != id))?;
        {
            let state = driver.state();
            if let Some(chat) = state.chats().get(id)
                && chat.assist.is_none()
                && check(&state, chat).is_ok()
            {
                return Ok(chat.clone());
            }
        }
        let named = Command::LeaveChat { chat: id.clone() };
        named.validate().map_err(|r| reject_status(&r))?;
        // Boxed to keep the future of the common case small.
        let found = Box::pin(async {
            driver.wait_linearizable().await?;
            Ok::<_, Status>(driver.history().find_chat(id).await?)
        });
        match found.await? {
            Some(chat) if chat.assist.is_none() => check(&driver.state(), &chat).map(|()| chat),
            _ if self.is_unrestricted() => Err(not_found("chat_id", "chat", id.as_str())),
            _ if matches!(self.principal.scope, Scope::Chat(_)) => Err(expired_token()),
            _ => Err(foreign_chat()),
        }
    }
}

fn require_access(allowed: bool) -> Result<(), Status> {
    allowed.then_some(()).ok_or_else(foreign_chat)
}

/// Returns the error for a chat or list that the caller may not read.
pub fn foreign_chat() -> Status {
    permission_denied("this is not your chat")
}

fn expired_token() -> Status {
    unauthenticated("the chat of this token was deleted, or closed more than 30 days ago")
}

/// Returns a staff member and a chat that they may read. An assist stands for its original chat.
pub async fn authorize_staff_read(
    driver: &Driver,
    principal: Arc<Principal>,
    staff: Option<StaffMember>,
    id: ChatId,
) -> Result<(ChatCaller, Arc<Chat>), Status> {
    let caller = ChatCaller::identify(principal, Some(staff.unwrap_or_default()))?;
    let chat = caller.authorize_original(driver, id).await?;
    Ok((caller, chat))
}
