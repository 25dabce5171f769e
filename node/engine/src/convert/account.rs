//! Converts accounts and their changes to and from the storage format.

use meridian_core::command::Command;
use meridian_core::ids::non_empty;
use meridian_core::model::account::{Account, AccountChange, SignInLink, Sponsor};
use meridian_proto::log::v1 as log;
use meridian_proto::log::v1::change_account::{Change, CreateLink, Empty, SignIn};

use super::CodecError;
use super::model::CodecResult;
use super::stored::*;

convert_record! { Sponsor as log::account::Sponsor { actor, until } }

convert_record! { SignInLink as log::account::Link { index, until, emails, emailed_at } }

convert_record! {
    Account as log::Account { role, email, sponsor, link, sessions, signed_in_at }
    write(account) { name: String::new() }
    read(stored) {}
}

pub(super) fn write_change(name: &str, change: &AccountChange) -> log::ChangeAccount {
    let change = match change.clone() {
        AccountChange::CreateLink {
            role,
            email,
            by_operator,
        } => Change::CreateLink(CreateLink {
            role: role.to_stored(),
            email: email.unwrap_or_default(),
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
        Change::CreateLink(link) => AccountChange::CreateLink {
            role: Stored::from_stored(link.role, "account.role")?,
            email: non_empty(link.email),
            by_operator: link.by_operator,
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
