//! Converts contacts to and from the storage format, and to the public API.

use meridian_base::identity::split_contact_id;
use meridian_proto::livechat::v1 as api;
use meridian_proto::log::v1 as log;
use meridian_routing::command::Command;
use meridian_routing::ids::ChatId;
use meridian_routing::model::contact::{Adoption, ContactChange, ContactDetails, ContactProfile};
use meridian_routing::state::Chat;

/// The namespace in which the API lists a verified address.
const EMAIL_NAMESPACE: &str = "email";

/// Converts details for the API.
pub fn details_to_api(details: &ContactDetails) -> Option<api::ContactDetails> {
    (*details != ContactDetails::default()).then(|| api::ContactDetails {
        name: details.name.clone(),
        email: details.email.clone(),
        email_verified: details.email_verified,
        phone: details.phone.clone(),
    })
}

/// Converts the contact record that a chat carries.
pub fn contact_to_api(chat: &Chat) -> api::Contact {
    let own = Some(split_contact_id(&chat.visitor)).filter(|_| !chat.visitor.is_empty());
    let email = Some((EMAIL_NAMESPACE, chat.details.email.as_str()));
    let email = email.filter(|_| chat.details.email_verified);
    let identities = own.into_iter().chain(email);
    let identities = identities.map(|(namespace, id)| api::Identity {
        namespace: namespace.to_owned(),
        id: id.to_owned(),
    });

    let language = match (chat.profile.language.as_str(), chat.languages.first()) {
        ("", Some(first)) if first.language.as_str() != "und" => first.language.to_string(),
        (noted, _) => noted.to_owned(),
    };

    api::Contact {
        contact_id: chat.visitor.clone(),
        details: details_to_api(&chat.details),
        language,
        attributes: chat.profile.attributes.clone(),
        identities: identities.collect(),
    }
}

pub(super) fn write_details(details: &ContactDetails) -> Option<log::ContactDetails> {
    (*details != ContactDetails::default()).then(|| log::ContactDetails {
        name: details.name.clone(),
        email: details.email.clone(),
        email_verified: details.email_verified,
        phone: details.phone.clone(),
    })
}

pub(super) fn read_details(details: Option<log::ContactDetails>) -> ContactDetails {
    let details = details.unwrap_or_default();
    ContactDetails {
        name: details.name,
        email: details.email,
        email_verified: details.email_verified,
        phone: details.phone,
    }
}

pub(super) fn write_profile(profile: &ContactProfile) -> Option<log::ContactProfile> {
    (*profile != ContactProfile::default()).then(|| log::ContactProfile {
        language: profile.language.clone(),
        attributes: profile.attributes.clone(),
        claims_digest: profile.claims_digest,
        nps_asked_at: profile.nps_asked_at,
    })
}

pub(super) fn read_profile(profile: Option<log::ContactProfile>) -> ContactProfile {
    let profile = profile.unwrap_or_default();
    ContactProfile {
        language: profile.language,
        attributes: profile.attributes,
        claims_digest: profile.claims_digest,
        nps_asked_at: profile.nps_asked_at,
    }
}

pub(super) fn write_update(
    chat: &ChatId,
    change: &ContactChange,
    all_chats: bool,
) -> log::UpdateContact {
    let change = change.clone();
    log::UpdateContact {
        chat: chat.to_string(),
        all_chats,
        name: change.name,
        email: change.email,
        email_verified: change.email_verified,
        phone: change.phone,
        language: change.language,
        set_attributes: change.set_attributes,
        remove_attributes: change.remove_attributes,
        claims_digest: change.claims_digest,
    }
}

pub(super) fn read_update(update: log::UpdateContact) -> Command {
    Command::UpdateContact {
        chat: update.chat.into(),
        all_chats: update.all_chats,
        change: Box::new(ContactChange {
            name: update.name,
            email: update.email,
            email_verified: update.email_verified,
            phone: update.phone,
            language: update.language,
            set_attributes: update.set_attributes,
            remove_attributes: update.remove_attributes,
            claims_digest: update.claims_digest,
        }),
    }
}

pub(super) fn write_adoption(adoption: &Adoption) -> log::AdoptChat {
    log::AdoptChat {
        chat: adoption.chat.to_string(),
        browser: adoption.browser.clone(),
        visitor: adoption.visitor.clone(),
        details: write_details(&adoption.details),
        profile: write_profile(&adoption.profile),
        previous_chat: adoption.previous_chat.clone(),
    }
}

pub(super) fn read_adoption(adoption: log::AdoptChat) -> Command {
    Command::AdoptChat(Box::new(Adoption {
        chat: adoption.chat.into(),
        browser: adoption.browser,
        visitor: adoption.visitor,
        details: read_details(adoption.details),
        profile: read_profile(adoption.profile),
        previous_chat: adoption.previous_chat,
    }))
}
