//! Script commands for contacts.

use meridian_routing::command::Command;
use meridian_routing::model::contact::{Adoption, ContactChange};

use super::Play;
use super::objects::Args;

/// Parses `details CHAT [name=] [email=] [phone=] [set=NAME:VALUE,…] [remove=…] [verified] [all]`.
pub fn parse_update(args: &Args<'_>) -> Command {
    let field = |name: &str| args.named.get(name).map(|text| (*text).to_owned());
    let set = args.list("set");
    let set = set.iter().filter_map(|pair| pair.split_once(':'));
    let change = ContactChange {
        name: field("name"),
        email: field("email"),
        email_verified: args.words.contains(&"verified"),
        phone: field("phone"),
        set_attributes: set.map(|(k, v)| (k.to_owned(), v.to_owned())).collect(),
        remove_attributes: args
            .list("remove")
            .iter()
            .map(|name| (*name).into())
            .collect(),
        ..ContactChange::default()
    };

    Command::UpdateContact {
        chat: args.word(1).into(),
        change: Box::new(change),
        all_chats: args.words.contains(&"all"),
    }
}

/// Parses `adopt CHAT BROWSER CONTACT`.
pub fn parse_adoption(args: &Args<'_>) -> Command {
    Command::AdoptChat(Box::new(Adoption {
        chat: args.word(1).into(),
        browser: args.word(2).into(),
        visitor: args.word(3).into(),
        ..Adoption::default()
    }))
}

impl Play {
    /// Lists the record in each chat of a contact.
    pub(super) fn format_contact(&self, contact: &str) -> Vec<String> {
        let chats = self.state.chats_of_contact(contact);
        let lines = chats.map(|chat| {
            let details = &chat.details;
            let verified = if details.email_verified {
                " verified"
            } else {
                ""
            };
            let signed_out = if chat.visit.signed_out {
                " signed out"
            } else {
                ""
            };
            format!(
                "  {}: '{}' '{}'{verified} '{}' {:?}{signed_out}",
                chat.id, details.name, details.email, details.phone, chat.profile.attributes
            )
        });
        lines.collect()
    }
}
