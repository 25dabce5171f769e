//! Converts accounts and their changes to and from the storage format.

use meridian_proto::log::v1 as log;
use meridian_proto::log::v1::change_account::{Change, Empty, Invite, SignIn};
use meridian_routing::command::Command;
use meridian_routing::model::account::{Account, AccountChange, AccountRole, SignInLink, Sponsor};
use meridian_routing::state::Entity;

use super::CodecError;
use super::model::CodecResult;

fn read_role(stored: Option<u32>) -> CodecResult<Option<AccountRole>> {
    let role = stored.map(|number| AccountRole::from_repr(number as usize));
    let role = role.map(|known| known.ok_or(CodecError::Missing("account.role")));
    role.transpose()
}

pub(super) fn write_account(name: &str, account: &Account) -> log::Account {
    log::Account {
        name: name.to_owned(),
        role: account.role.map(|role| role as u32),
        email: account.email.clone(),
        sponsor: account.sponsor.as_ref().map(|by| log::account::Sponsor {
            actor: by.actor.clone(),
            until: by.until,
        }),
        link: account.link.map(|link| log::account::Link {
            index: link.index,
            until: link.until,
            emails: link.emails,
            emailed_at: link.emailed_at,
        }),
        sessions: account.sessions.clone(),
        signed_in_at: account.signed_in_at,
    }
}

pub(super) fn read_account(stored: log::Account) -> CodecResult<Entity> {
    let account = Account {
        role: read_role(stored.role)?,
        email: stored.email,
        sponsor: stored.sponsor.map(|by| Sponsor {
            actor: by.actor,
            until: by.until,
        }),
        link: stored.link.map(|link| SignInLink {
            index: link.index,
            until: link.until,
            emails: link.emails,
            emailed_at: link.emailed_at,
        }),
        sessions: stored.sessions,
        signed_in_at: stored.signed_in_at,
    };
    Ok(Entity::Account(stored.name, account))
}

pub(super) fn write_change(name: &str, change: &AccountChange) -> log::ChangeAccount {
    let change = match change.clone() {
        AccountChange::Invite {
            role,
            email,
            by_operator,
        } => Change::Invite(Invite {
            role: role.map(|role| role as u32),
            email,
            by_operator,
        }),
        AccountChange::EmailLink => Change::EmailLink(Empty {}),
        AccountChange::SignIn { link, session } => Change::SignIn(SignIn { link, session }),
        AccountChange::Delete => Change::Delete(Empty {}),
    };

    log::ChangeAccount {
        name: name.to_owned(),
        change: Some(change),
    }
}

pub(super) fn read_change(stored: log::ChangeAccount) -> CodecResult<Command> {
    let missing = CodecError::Missing("change_account.change");
    let change = match stored.change.ok_or(missing)? {
        Change::Invite(invite) => AccountChange::Invite {
            role: read_role(invite.role)?,
            email: invite.email,
            by_operator: invite.by_operator,
        },
        Change::EmailLink(_) => AccountChange::EmailLink,
        Change::SignIn(SignIn { link, session }) => AccountChange::SignIn { link, session },
        Change::Delete(_) => AccountChange::Delete,
    };

    Ok(Command::ChangeAccount {
        name: stored.name,
        change,
    })
}
