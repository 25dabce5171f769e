//! Issues sign-in links, exchanges them for sessions, and ends both with their person.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_time::{Millis, UtcTime};

use crate::ids::{Actor, AgentId};
use crate::model::account::*;
use crate::model::conflict::Conflict;
use crate::model::effect::{Answer, Reject};
use crate::model::outbox::{Email, EmailKind};
use crate::model::validate::unknown_object;
use crate::state::{AgentState, EntityKey, Meta, Outbox};

/// The accounts of people who sign in by link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Accounts {
    pub(super) by_name: BTreeMap<String, Account>,
}

/// The parts of the state that a change of an account needs.
pub(crate) struct AccountContext<'a> {
    pub meta: &'a Meta,
    pub agents: &'a BTreeMap<AgentId, Arc<AgentState>>,
    pub outbox: &'a mut Outbox,
    pub dirty: &'a mut Vec<EntityKey>,
}

impl Accounts {
    pub(crate) fn change(
        &mut self,
        name: &str,
        change: &AccountChange,
        actor: &Actor,
        mut context: AccountContext<'_>,
    ) -> Result<Answer, Reject> {
        let account = match change {
            AccountChange::CreateLink {
                role,
                email,
                by_operator,
            } => {
                let account = self.check_link_rights(name, *role, actor, *by_operator, &context)?;
                context.create_sign_in_link(name, account, *role, email.as_deref())?
            }
            AccountChange::EmailLink => context.email_link(name, self.find_account(name)?)?,
            AccountChange::SignIn { link, session } => {
                self.sign_in(name, *link, session, context.meta.now)?
            }
            AccountChange::Delete => self.find_account(name).map(|_| Account::default())?,
        };

        self.put(name, account, context.dirty);
        Ok(Answer::Done)
    }

    fn find_account(&self, name: &str) -> Result<Account, Reject> {
        let account = self.by_name.get(name).filter(|known| known.role.is_some());
        account
            .cloned()
            .ok_or_else(|| unknown_object("name", "account", name))
    }

    fn put(&mut self, name: &str, account: Account, dirty: &mut Vec<EntityKey>) {
        self.by_name.insert(name.to_owned(), account);
        dirty.push(EntityKey::Account(name.to_owned()));
    }

    /// Checks that the actor may give the person a link, and returns the account to change.
    fn check_link_rights(
        &self,
        name: &str,
        role: Option<AccountRole>,
        actor: &Actor,
        by_operator: bool,
        context: &AccountContext<'_>,
    ) -> Result<Account, Reject> {
        let mut account = self.by_name.get(name).cloned().unwrap_or_default();
        let is_supervisor = role.or(account.role) == Some(AccountRole::Supervisor);
        if !is_supervisor && !context.agents.contains_key(&AgentId::from(name)) {
            return Err(unknown_object("name", "agent", name));
        }

        if by_operator {
            account.sponsor = None;
        } else if is_supervisor || !account.is_sponsored_by(actor, context.meta.now) {
            return Err(Reject::Conflict(Conflict::LinkNeedsOperator {
                name: name.to_owned(),
            }));
        }
        Ok(account)
    }

    fn sign_in(
        &self,
        name: &str,
        link: u64,
        session: &str,
        now: UtcTime,
    ) -> Result<Account, Reject> {
        let mut account = self.find_account(name)?;
        if account.open_link(now).is_none_or(|open| open.index != link) {
            return Err(Reject::Conflict(Conflict::LinkExpired));
        }

        account.link = None;
        account.sponsor = None;
        account.signed_in_at = Some(now);
        if account.sessions.len() >= ACCOUNT_SESSIONS_MAX {
            account.sessions.remove(0);
        }
        account.sessions.push(session.to_owned());
        Ok(account)
    }

    /// Ends one session of an account, or all of them and the link.
    pub(crate) fn end_sessions(
        &mut self,
        name: &str,
        session: Option<&str>,
        dirty: &mut Vec<EntityKey>,
    ) {
        let Some(mut account) = self.by_name.get(name).cloned() else {
            return;
        };

        if let Some(ended) = session {
            account.sessions.retain(|id| id != ended);
        } else {
            account.sessions.clear();
            account.link = None;
            account.sponsor = None;
        }
        self.put(name, account, dirty);
    }

    /// Makes a supervisor the sponsor of a new agent, unless the id was in use.
    pub(crate) fn sponsor(
        &mut self,
        id: &AgentId,
        actor: &Actor,
        meta: &Meta,
        dirty: &mut Vec<EntityKey>,
    ) {
        if self.by_name.contains_key(id.as_str()) || actor.strip_kind("supervisor").is_none() {
            return;
        }

        let sponsor = Sponsor {
            actor: actor.clone(),
            until: meta.now + LINK_MS,
        };
        let account = Account {
            sponsor: Some(sponsor),
            ..Account::default()
        };
        self.put(id.as_str(), account, dirty);
    }

    /// Ends the sponsor's rights, because the agent has signed in by other means.
    pub(crate) fn end_sponsorship(&mut self, id: &AgentId, dirty: &mut Vec<EntityKey>) {
        let account = self.by_name.get(id.as_str());
        if account.is_some_and(|account| account.sponsor.is_some()) {
            self.end_sessions(id.as_str(), None, dirty);
        }
    }

    /// Ends the link and all sessions of a removed agent.
    ///
    /// A used id keeps an empty account. A supervisor could otherwise add it again, sign in as that
    /// person, and read their chats.
    pub(crate) fn retire(&mut self, agent: &AgentState, dirty: &mut Vec<EntityKey>) {
        let name = agent.config.id.as_str();
        let account = self.by_name.get(name);
        let was_used = account.map_or(agent.epoch > 0, |account| account.sponsor.is_none());

        if was_used {
            self.put(name, Account::default(), dirty);
        } else if self.by_name.remove(name).is_some() {
            dirty.push(EntityKey::Account(name.to_owned()));
        }
    }

    pub(crate) fn move_times(&mut self, by: Millis) {
        for account in self.by_name.values_mut() {
            account.move_times(by);
        }
    }
}

impl AccountContext<'_> {
    fn create_sign_in_link(
        &mut self,
        name: &str,
        mut account: Account,
        role: Option<AccountRole>,
        email: Option<&str>,
    ) -> Result<Account, Reject> {
        // Sessions from the old address or role must not gain from the new one.
        let role = role.or(account.role).or(Some(AccountRole::Agent));
        if role != account.role {
            account.role = role;
            account.sessions.clear();
        }
        if email.is_some() && email != account.email.as_deref() {
            account.email = email.map(str::to_owned);
            account.sessions.clear();
        }

        let mut link = self.issue_link();
        if self.meta.outbox.sends_email()
            && let Some(address) = &account.email
        {
            self.queue_link(name, address, &mut link)?;
        }
        account.link = Some(link);
        Ok(account)
    }

    fn email_link(&mut self, name: &str, mut account: Account) -> Result<Account, Reject> {
        let now = self.meta.now;
        let address = account
            .email
            .as_ref()
            .filter(|_| self.meta.outbox.sends_email());
        let Some(address) = address else {
            return Err(Reject::Conflict(Conflict::LinkUndeliverable {
                name: name.to_owned(),
            }));
        };
        if !account.may_email_link(now) {
            return Err(Reject::Conflict(Conflict::LinkSentAlready {
                name: name.to_owned(),
            }));
        }

        let mut link = account.reusable_link(now).unwrap_or(self.issue_link());
        self.queue_link(name, address, &mut link)?;
        account.link = Some(link);
        Ok(account)
    }

    fn issue_link(&self) -> SignInLink {
        SignInLink {
            index: self.meta.index,
            until: self.meta.now + LINK_MS,
            emails: 0,
            emailed_at: None,
        }
    }

    fn queue_link(&mut self, name: &str, to: &str, link: &mut SignInLink) -> Result<(), Reject> {
        let email = Email {
            kind: EmailKind::SignIn,
            address: to.to_owned(),
        };
        let owner = to_delivery_owner(name);
        self.outbox
            .queue_email(&owner, email, 0..=0, self.meta, self.dirty)?;

        link.emails += 1;
        link.emailed_at = Some(self.meta.now);
        Ok(())
    }
}
