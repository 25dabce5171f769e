//! Issues sign-in links, exchanges them for sessions, and ends both with their person.

use std::collections::BTreeMap;

use crate::ids::AgentId;
use crate::model::account::*;
use crate::model::effect::{Answer, Reject};
use crate::model::outbox::{Email, EmailKind};
use crate::model::validate::unknown_object;
use crate::state::{AgentState, EntityKey, State};

/// Starts the actor of every supervisor.
const SUPERVISOR_PREFIX: &str = "supervisor:";

impl State {
    /// Returns the accounts by name.
    pub fn accounts(&self) -> &BTreeMap<String, Account> {
        &self.accounts
    }

    pub(crate) fn change_account(
        &mut self,
        name: &str,
        change: &AccountChange,
        actor: &str,
    ) -> Result<Answer, Reject> {
        let account = match change {
            AccountChange::Invite {
                role,
                email,
                by_operator,
            } => {
                let account = self.admit_invitee(name, *role, actor, *by_operator)?;
                self.invite_person(name, account, *role, email)?
            }
            AccountChange::EmailLink => self.email_link(name)?,
            AccountChange::SignIn { link, session } => self.sign_in(name, *link, session)?,
            AccountChange::Delete => self.invited_account(name).map(|_| Account::default())?,
        };

        self.put_account(name, account);
        Ok(Answer::Done)
    }

    fn invited_account(&self, name: &str) -> Result<Account, Reject> {
        let account = self.accounts.get(name).filter(|known| known.role.is_some());
        account
            .cloned()
            .ok_or_else(|| unknown_object("name", "account", name))
    }

    fn put_account(&mut self, name: &str, account: Account) {
        self.accounts.insert(name.to_owned(), account);
        self.work.dirty.push(EntityKey::Account(name.to_owned()));
    }

    /// Checks that the actor may invite the person, and returns the account to change.
    fn admit_invitee(
        &self,
        name: &str,
        role: Option<AccountRole>,
        actor: &str,
        by_operator: bool,
    ) -> Result<Account, Reject> {
        let mut account = self.accounts.get(name).cloned().unwrap_or_default();
        let is_supervisor = role.or(account.role) == Some(AccountRole::Supervisor);
        if !is_supervisor && !self.agents.contains_key(&AgentId::from(name)) {
            return Err(unknown_object("name", "agent", name));
        }

        if by_operator {
            account.sponsor = None;
        } else if is_supervisor || !account.is_sponsored_by(actor, self.meta.now) {
            return Err(Reject::Conflict(format!(
                "only an operator may invite '{name}'; ask one to run `meridian agents invite`"
            )));
        }
        Ok(account)
    }

    fn invite_person(
        &mut self,
        name: &str,
        mut account: Account,
        role: Option<AccountRole>,
        email: &str,
    ) -> Result<Account, Reject> {
        // Sessions from the old address or role must not gain from the new one.
        let role = role.or(account.role).or(Some(AccountRole::Agent));
        if role != account.role {
            account.role = role;
            account.sessions.clear();
        }
        if !email.is_empty() && email != account.email {
            email.clone_into(&mut account.email);
            account.sessions.clear();
        }

        let mut link = self.issue_link();
        if self.sends_email() && !account.email.is_empty() {
            self.queue_link(name, &account.email, &mut link)?;
        }
        account.link = Some(link);
        Ok(account)
    }

    fn email_link(&mut self, name: &str) -> Result<Account, Reject> {
        let now = self.meta.now;
        let mut account = self.invited_account(name)?;
        if !self.sends_email() || account.email.is_empty() {
            return Err(Reject::Conflict(format!(
                "'{name}' has no address, or no node sends email; ask an operator to run \
                 `meridian agents invite`"
            )));
        }
        if !account.may_email_link(now) {
            return Err(Reject::Conflict(format!(
                "'{name}' has a valid link in their mailbox; use that, or try again later"
            )));
        }

        let mut link = account.reusable_link(now).unwrap_or(self.issue_link());
        self.queue_link(name, &account.email, &mut link)?;
        account.link = Some(link);
        Ok(account)
    }

    fn issue_link(&self) -> SignInLink {
        SignInLink {
            index: self.meta.index,
            until: self.meta.now + LINK_MS,
            emails: 0,
            emailed_at: 0,
        }
    }

    fn queue_link(&mut self, name: &str, to: &str, link: &mut SignInLink) -> Result<(), Reject> {
        let email = Email {
            kind: EmailKind::SignIn,
            address: to.to_owned(),
        };
        self.queue_email(&to_delivery_owner(name), email, 0..=0)?;

        link.emails += 1;
        link.emailed_at = self.meta.now;
        Ok(())
    }

    fn sign_in(&self, name: &str, link: u64, session: &str) -> Result<Account, Reject> {
        let now = self.meta.now;
        let mut account = self.invited_account(name)?;
        if account.open_link(now).is_none_or(|open| open.index != link) {
            let problem = "the link is used or has expired; ask for a new one";
            return Err(Reject::Conflict(problem.into()));
        }

        account.link = None;
        account.sponsor = None;
        account.signed_in_at = now;
        if account.sessions.len() >= ACCOUNT_SESSIONS_MAX {
            account.sessions.remove(0);
        }
        account.sessions.push(session.to_owned());
        Ok(account)
    }

    /// Ends one session of an account, or all of them and the link.
    pub(super) fn end_account_sessions(&mut self, name: &str, session: Option<&str>) {
        let Some(mut account) = self.accounts.get(name).cloned() else {
            return;
        };

        if let Some(ended) = session {
            account.sessions.retain(|id| id != ended);
        } else {
            account.sessions.clear();
            account.link = None;
            account.sponsor = None;
        }
        self.put_account(name, account);
    }

    /// Makes a supervisor the sponsor of an agent whom they add, unless the id was in use.
    pub(super) fn sponsor_new_agent(&mut self, id: &AgentId, actor: &str) {
        let is_known = self.agents.contains_key(id) || self.accounts.contains_key(id.as_str());
        if is_known || !actor.starts_with(SUPERVISOR_PREFIX) {
            return;
        }

        let sponsor = Sponsor {
            actor: actor.to_owned(),
            until: self.meta.now + LINK_MS,
        };
        let account = Account {
            sponsor: Some(sponsor),
            ..Account::default()
        };
        self.put_account(id.as_str(), account);
    }

    /// Ends the sponsor's rights, because the agent has signed in by other means.
    pub(crate) fn end_sponsorship(&mut self, id: &AgentId) {
        let account = self.accounts.get(id.as_str());
        if account.is_some_and(|account| account.sponsor.is_some()) {
            self.end_account_sessions(id.as_str(), None);
        }
    }

    /// Ends the link and all sessions of a removed agent.
    ///
    /// A used id keeps an empty account. A supervisor could otherwise add it again, sign in as that
    /// person, and read their chats.
    pub(super) fn retire_account(&mut self, agent: &AgentState) {
        let name = agent.config.id.as_str();
        let account = self.accounts.get(name);
        let was_used = account.map_or(agent.epoch > 0, |account| account.sponsor.is_none());

        if was_used {
            self.put_account(name, Account::default());
        } else if self.accounts.remove(name).is_some() {
            self.work.dirty.push(EntityKey::Account(name.to_owned()));
        }

        // Covers the sessions that began with an API key or at an identity provider.
        self.keyring
            .revoke_sessions(name, None, self.meta.index, self.meta.now);
        let revoked = EntityKey::RevokedSessions(name.to_owned());
        self.work.dirty.push(revoked);
    }
}
