//! The accounts of the staff: their sign-in links and their sessions.
//!
//! The core never sees a link's secret. Nodes derive it from the cluster's secret and the link's
//! log index. An address is no configuration, so neither a file nor a rollback can move it.

use meridian_time::{Millis, UtcTime};

use crate::ids::{Actor, ChatId, OrEmpty};
use crate::limits::{ACTOR_BYTES_MAX, ID_BYTES_MAX, NAME_BYTES_MAX};
use crate::model::contact::EMAIL_BYTES_MAX;
use crate::model::session::{SessionRecord, SignInMethod};
use crate::model::shift_time;
use crate::model::validate::{CheckResult, check_id, check_length};

/// Lifetime of a link, and of a supervisor's right to see the link of a person whom they added.
pub const LINK_MS: Millis = Millis::DAY;
/// Maximum number of emails with one link.
const LINK_EMAILS_MAX: u32 = 3;
/// Minimum time between two emails with one link.
const LINK_EMAIL_INTERVAL_MS: Millis = Millis::MINUTE;
/// A link with less time left is replaced, and not emailed again.
const LINK_LEFT_MS_MIN: Millis = Millis::HOUR;
/// Precedes an account's name in the id of a delivery. No chat's id has a colon.
const DELIVERY_PREFIX: &str = "sign-in:";

/// The roles that a link can grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::FromRepr)]
pub enum AccountRole {
    /// Answers chats.
    Agent = 0,
    /// Manages agents and queues.
    Supervisor = 1,
}

impl AccountRole {
    /// Returns the name that nodes give the role.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Agent => "agent",
            Self::Supervisor => "supervisor",
        }
    }
}

/// A person who signs in. An empty account marks a name as used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// The role of the sessions from links; `None` = the person gets no links.
    pub role: Option<AccountRole>,
    /// The name that others see for a supervisor who is no agent; empty = none.
    pub display_name: String,
    /// The address that gets the links, if any.
    pub email: Option<String>,
    /// Set from a supervisor's addition of the person until their first sign-in.
    pub sponsor: Option<Sponsor>,
    /// The unused link.
    pub link: Option<SignInLink>,
    /// The sessions, least recently used first. Some may have lapsed.
    pub sessions: Vec<SessionRecord>,
    /// The supervisor who saw a link of the person, and may therefore hold a session.
    pub introduced_by: Option<Actor>,
    /// True if that supervisor entered the address, and no operator has confirmed it.
    pub is_email_unconfirmed: bool,
    /// The former unconfirmed address, until an operator gives the person a link.
    pub suspended_email: Option<SuspendedEmail>,
    /// The operator who last gave the person a link, if that is known.
    pub linked_by: Option<Actor>,
    /// Time of the last sign-in by link; `None` = never.
    pub signed_in_at: Option<UtcTime>,
}

/// An address that gets no links, because the supervisor who entered it may no longer vouch for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SuspendedEmail {
    /// The address; empty if the person had only that supervisor's link.
    pub address: String,
    /// The supervisor's actor.
    pub entered_by: Actor,
}

/// The supervisor who added a person, and may see their link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sponsor {
    /// The supervisor's actor.
    pub actor: Actor,
    /// The end of that right.
    pub until: UtcTime,
}

/// A link that has not been used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignInLink {
    /// Log index of the command that issued it.
    pub index: u64,
    /// Expiry time.
    pub until: UtcTime,
    /// Number of emails with it.
    pub emails: u32,
    /// Time of the last email, if any.
    pub emailed_at: Option<UtcTime>,
    /// The kind of link, by the people who could see it.
    pub method: SignInMethod,
}

impl Account {
    /// Ends the sessions, the link and a sponsor's right to a link, as a restore does.
    pub fn end_credentials(&mut self) {
        self.sessions.clear();
        self.link = None;
        self.sponsor = None;
    }

    /// Returns the link, unless it has expired.
    pub fn open_link(&self, now: UtcTime) -> Option<SignInLink> {
        self.link.filter(|link| now < link.until)
    }

    /// Returns true if `actor` has just added the person, who has never signed in.
    pub fn is_sponsored_by(&self, actor: &Actor, now: UtcTime) -> bool {
        let sponsor = self.sponsor.as_ref();
        sponsor.is_some_and(|sponsor| sponsor.actor == *actor && now < sponsor.until)
    }

    /// Returns true if the person has an address, and a further email is within the limits.
    pub fn may_email_link(&self, now: UtcTime) -> bool {
        let is_within_limits = self.reusable_link(now).is_none_or(|link| {
            let has_paused = link
                .emailed_at
                .is_none_or(|at| now >= at + LINK_EMAIL_INTERVAL_MS);
            link.emails < LINK_EMAILS_MAX && has_paused
        });
        self.email.is_some() && is_within_limits
    }

    /// Returns the link that a further email repeats. A stranger's request thus ends no link.
    pub(crate) fn reusable_link(&self, now: UtcTime) -> Option<SignInLink> {
        self.open_link(now + LINK_LEFT_MS_MIN)
    }

    /// Returns the record of a session, even if that has lapsed.
    pub fn find_session(&self, id: &str) -> Option<&SessionRecord> {
        self.sessions.iter().find(|session| session.id == id)
    }

    /// Returns true if a session's cookie has expired.
    pub(crate) fn has_expired(&self, session: &SessionRecord, now: UtcTime) -> bool {
        // A session from version 0.1 began no later than the last sign-in.
        let started_at = session.started_at.or(self.signed_in_at);
        started_at.is_none_or(|at| now >= at.saturating_add(session.method.lifetime()))
    }

    /// Drops the records of expired sessions, and returns true if there were any.
    pub(crate) fn forget_expired(&mut self, now: UtcTime) -> bool {
        let count = self.sessions.len();
        let mut sessions = std::mem::take(&mut self.sessions);
        sessions.retain(|session| !self.has_expired(session, now));

        self.sessions = sessions;
        self.sessions.len() < count
    }

    /// Adds a session, and ends those that the introducing supervisor may hold.
    ///
    /// Returns the session that had to make room, if any.
    pub(crate) fn add_session(
        &mut self,
        session: SessionRecord,
        now: UtcTime,
    ) -> Option<SessionRecord> {
        let method = session.method;
        self.forget_expired(now);
        self.end_sessions_by(SignInMethod::SupervisorLink);
        // Two links from one mailbox prove the same person.
        if self.is_email_unconfirmed && method != SignInMethod::EmailedLink {
            self.end_sessions_by(SignInMethod::EmailedLink);
        }
        self.sessions.push(session);

        let is_alike = |other: &SessionRecord| other.method.is_link() == method.is_link();
        let count = self.sessions.iter().filter(|other| is_alike(other)).count();
        let oldest = self.sessions.iter().position(is_alike)?;
        (count > method.sessions_max()).then(|| self.sessions.remove(oldest))
    }

    fn end_sessions_by(&mut self, method: SignInMethod) {
        self.sessions.retain(|session| session.method != method);
    }

    pub(crate) fn end_link_sessions(&mut self) {
        self.sessions.retain(|session| !session.method.is_link());
    }

    /// Ends the sessions, the link and the address that the introducing supervisor may control.
    pub(crate) fn end_introduction(&mut self) {
        self.introduced_by = None;
        self.sponsor = None;
        self.end_sessions_by(SignInMethod::SupervisorLink);
        self.link
            .take_if(|link| link.method == SignInMethod::SupervisorLink);

        if std::mem::take(&mut self.is_email_unconfirmed) {
            self.email = None;
            self.end_sessions_by(SignInMethod::EmailedLink);
            self.link.take_if(|link| link.emails > 0);
        }
    }

    /// Returns the supervisor whose address or link is the person's only way to sign in by link.
    pub(crate) fn find_guarantor(&self) -> Option<&Actor> {
        let links = self.link.iter().map(|link| link.method);
        let mut methods = links.chain(self.sessions.iter().map(|session| session.method));
        let has_only_link =
            self.email.is_none() && methods.any(|method| method == SignInMethod::SupervisorLink);

        let supervisor = self.introduced_by.as_ref();
        supervisor.filter(|_| self.is_email_unconfirmed || has_only_link)
    }

    /// Ends the introduction. If that locks the person out, notes it for an operator.
    pub(crate) fn suspend_introduction(&mut self) {
        if let Some(entered_by) = self.find_guarantor().cloned() {
            self.suspended_email = Some(SuspendedEmail {
                address: self.email.clone().unwrap_or_default(),
                entered_by,
            });
        }
        self.end_introduction();
    }

    pub(crate) fn move_times(&mut self, by: Millis) {
        // A session's start stays, because its cookie's expiry does.
        for session in &mut self.sessions {
            shift_time(&mut session.used_at, by);
        }
        if let Some(sponsor) = &mut self.sponsor {
            shift_time(&mut sponsor.until, by);
        }
        if let Some(link) = &mut self.link {
            shift_time(&mut link.until, by);
            shift_time(&mut link.emailed_at, by);
        }
    }
}

/// A change of one account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccountChange {
    /// Issues a new link, and emails it if possible.
    CreateLink {
        /// The new role; `None` = unchanged, or agent for a new account.
        role: Option<AccountRole>,
        /// The new address; `None` = unchanged.
        email: Option<String>,
        /// False if the actor must be the person's sponsor.
        by_operator: bool,
    },
    /// Emails a link to the stored address.
    EmailLink,
    /// Exchanges a link for a session.
    SignIn {
        /// The link's log index.
        link: u64,
        /// The id of the new session.
        session: String,
        /// The kind of browser and its system; empty = unknown.
        browser: String,
    },
    /// Records a session that began with a key or at the identity provider.
    RecordSession(Box<SessionRecord>),
    /// Restarts the idle time of the session with this id.
    UseSession(String),
    /// Ends the session with this id.
    EndSession(String),
    /// Sets a supervisor's display name, or clears it.
    SetDisplayName(String),
    /// Ends the link and the sessions from links, and forgets the address and the display name.
    Delete,
}

impl AccountChange {
    pub(crate) fn validate(&self, name: &str) -> CheckResult {
        // An identity provider's names need not be plain ids.
        check_length("name", name, 1, ACTOR_BYTES_MAX)?;

        match self {
            Self::CreateLink { email, .. } => {
                check_id("name", name)?;
                check_length("email", email.or_empty(), 0, EMAIL_BYTES_MAX)
            }
            Self::SignIn {
                session, browser, ..
            } => {
                check_id("session", session)?;
                check_length("browser", browser, 0, ID_BYTES_MAX)
            }
            Self::RecordSession(session) => session.validate(),
            Self::UseSession(id) | Self::EndSession(id) => {
                check_length("session_id", id, 1, ID_BYTES_MAX)
            }
            Self::SetDisplayName(shown) => check_length("display_name", shown, 0, NAME_BYTES_MAX),
            Self::EmailLink | Self::Delete => check_id("name", name),
        }
    }

    /// Describes the change for the audit log. Omits the address, which would stay for good.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub(crate) fn describe(&self, name: &str) -> Option<String> {
        Some(match self {
            Self::CreateLink { role, email, .. } => {
                let role = role.map(|role| format!(" as {}", role.as_str()));
                let address = email.is_some().then_some(", and set the address");
                let address = address.unwrap_or_default();
                format!(
                    "gave '{name}' a sign-in link{}{address}",
                    role.unwrap_or_default()
                )
            }
            Self::SignIn { .. } => format!("signed '{name}' in by link"),
            Self::Delete => format!("deleted the account of '{name}'"),
            Self::RecordSession(session) => session.describe(name),
            Self::EndSession(id) => format!("ended session {id} of '{name}'"),
            Self::SetDisplayName(_) => format!("set the display name of '{name}'"),
            Self::EmailLink | Self::UseSession(_) => return None,
        })
    }
}

/// Returns the id under which the outbox holds an account's emails, in place of a chat's.
pub(crate) fn to_delivery_owner(name: &str) -> ChatId {
    format!("{DELIVERY_PREFIX}{name}").into()
}

/// Returns the name of the account that a delivery belongs to, if any.
pub fn parse_delivery_owner(owner: &ChatId) -> Option<&str> {
    owner.as_str().strip_prefix(DELIVERY_PREFIX)
}
