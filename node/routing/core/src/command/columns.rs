//! Turns each column of the [table of commands](super::table) into a method of `Command`.

use super::NewChat;
use crate::ids::ChatId;
use crate::model::account::{AccountChange, AccountRole};
use crate::model::conversation::{EntryRow, MessageBatch};
use crate::model::redaction::Redaction;

/// Text that counts against a visitor's storage budget.
pub enum StoredText<'a> {
    /// A message from a messenger, with the chat that it starts if its sender has no open one.
    Received(&'a NewChat),
    /// A visitor's messages.
    Messages(&'a MessageBatch),
    /// A new chat. It counts only if the caller is a visitor.
    NewChat(&'a NewChat),
    /// A change to a chat's record. It counts only if the caller is a visitor.
    Change(&'a ChatId),
}

/// The tasks that a command concerns, although it has no effect for them.
pub enum Wake<'a> {
    /// All open streams, which then check their credentials again.
    Credentials,
    /// The open streams of the person with this user name, which check their credentials too.
    Sessions(&'a str),
    /// The senders of the outbox and the hooks.
    Outbox,
}

/// The thing that a command takes away, and that a restore of an older backup must not give back.
pub enum Ending<'a> {
    /// Access by the configuration, an account or a credential, a visitor's right to chat, or whole
    /// chats. The state after the command tells what is left.
    Access,
    /// The way into the changed chats, by a browser or by the links to an address.
    ChatAccess,
    /// The content of a message.
    Message {
        /// The message without its content.
        row: &'a EntryRow,
        /// True if the chat's topic copies the message.
        clears_topic: bool,
    },
    /// A person's emails in the chat of another.
    Redaction(&'a Redaction),
    /// The line of the ignored email with this id.
    IgnoredEmail(&'a str),
}

impl AccountChange {
    /// Returns true if the change can end a role, an address or a session on purpose.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub(super) fn can_end_access(&self) -> bool {
        match self {
            Self::CreateLink { .. } | Self::EndSession(_) | Self::Delete => true,
            Self::EmailLink
            | Self::SignIn { .. }
            | Self::RecordSession(_)
            | Self::UseSession(_)
            | Self::SetDisplayName(_) => false,
        }
    }

    /// Returns the streams whose session the change can end. A whole shift signs in within minutes,
    /// so a link or a sign-in must not wake the streams of others.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub(super) fn find_streams_to_wake<'a>(&self, name: &'a str) -> Option<Wake<'a>> {
        match self {
            // A supervisor who loses their role also loses the sessions that they hold for others.
            Self::CreateLink {
                role: Some(AccountRole::Agent),
                ..
            }
            | Self::Delete => Some(Wake::Credentials),
            // A new address or role ends the person's sessions, and a new session can displace
            // their oldest one.
            Self::CreateLink { .. }
            | Self::SignIn { .. }
            | Self::RecordSession(_)
            | Self::EndSession(_) => Some(Wake::Sessions(name)),
            Self::EmailLink | Self::UseSession(_) | Self::SetDisplayName(_) => None,
        }
    }
}

/// Defines one exhaustive `match` for each column. A row must name a variant, so the table cannot
/// have a wildcard.
macro_rules! define_columns {
    (
        let $version:ident;
        $(
            Command::$variant:ident $fields:tt
            [$audit:tt $mask:tt $limit:tt $store:tt $start:tt $wake:tt $end:tt]
            $(audit: $action:expr;)?
            $(mask: $free_text:expr;)?
            $(limit: $chat:expr;)?
            $(store: $stored:expr;)?
            $(wake: $tasks:expr;)?
            $(end: $ending:expr;)?
        )*
    ) => {
        #[allow(unused_variables, reason = "a row binds the fields of all its columns")]
        impl Command {
            /// Describes the command for the audit log, or returns `None` if it is not audited.
            pub(crate) fn describe(&self, $version: Option<&ConfigVersion>) -> Option<String> {
                match self {
                    $(Self::$variant $fields => read_cell!($variant audit $audit $($action)?),)*
                }
            }

            /// Returns the command's texts that may hold a card number.
            pub fn list_free_text(&mut self) -> Option<FreeText<'_>> {
                match self {
                    $(Self::$variant $fields => read_cell!($variant mask $mask $($free_text)?),)*
                }
            }

            /// Returns the command's chat if a visitor may repeat the command only a few times.
            pub fn find_limited_chat(&self) -> Option<&ChatId> {
                match self {
                    $(Self::$variant $fields => read_cell!($variant limit $limit $($chat)?),)*
                }
            }

            /// Returns the text that a visitor can store with the command.
            pub fn find_stored_text(&self) -> Option<StoredText<'_>> {
                match self {
                    $(Self::$variant $fields => read_cell!($variant store $store $($stored)?),)*
                }
            }

            /// Returns true if the command can create a visitor's chat.
            pub(crate) fn may_start_chat(&self) -> bool {
                match self {
                    $(Self::$variant $fields => read_cell!($variant start $start),)*
                }
            }

            /// Returns the tasks to wake once the command is applied.
            pub fn find_tasks_to_wake(&self) -> Option<Wake<'_>> {
                match self {
                    $(Self::$variant $fields => read_cell!($variant wake $wake $($tasks)?),)*
                }
            }

            /// Returns the thing that the command takes away, if a restore must not undo it.
            pub fn find_ending(&self) -> Option<Ending<'_>> {
                match self {
                    $(Self::$variant $fields => read_cell!($variant end $end $($ending)?),)*
                }
            }

            /// Lists the variants that can take something away, so that a test can cover each.
            pub fn list_ending_variants() -> impl Iterator<Item = &'static str> {
                let rows = [$((stringify!($variant), stringify!($end))),*];
                rows.into_iter().filter_map(|(name, end)| (end == "yes").then_some(name))
            }
        }
    };
}

/// Returns the value of one cell. Rejects a `yes` without a value, and a value without a `yes`.
macro_rules! read_cell {
    ($variant:ident start yes) => {
        true
    };
    ($variant:ident start -) => {
        false
    };
    ($variant:ident $column:ident yes $value:expr) => {
        $value.into()
    };
    ($variant:ident $column:ident -) => {
        None
    };
    ($variant:ident $column:ident $($mistake:tt)*) => {
        compile_error!(concat!(
            stringify!($variant),
            ": answer `",
            stringify!($column),
            "` with `yes` and a value below the row, or with `-` and no value"
        ))
    };
}

pub(super) use {define_columns, read_cell};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_wakes_other_people_only_if_it_can_demote_a_supervisor() {
        let find_woken = |role| {
            let link = AccountChange::CreateLink {
                role,
                email: Some("ana@example.com".to_owned()),
                by_operator: true,
            };
            link.find_streams_to_wake("ana")
        };

        for role in [None, Some(AccountRole::Supervisor)] {
            assert!(matches!(find_woken(role), Some(Wake::Sessions("ana"))));
        }
        let demoted = find_woken(Some(AccountRole::Agent));
        assert!(matches!(demoted, Some(Wake::Credentials)));
    }
}
