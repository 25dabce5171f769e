//! Encodes chats by messenger, and the history rows that recognize a provider's retries.

use meridian_proto::livechat::v1 as api;
use meridian_proto::log::v1 as log;
use meridian_proto::time::to_timestamp;
use meridian_routing::ids::Millis;
use meridian_routing::model::channel::*;
use meridian_routing::model::retention::{ArchivePlan, day_of};
use meridian_routing::state::{Chat, State};

use super::model::{CodecResult, require_field, require_known};

/// Key prefix of the digests of received messages.
pub const DIGEST_PREFIX: u8 = b'd';

/// Returns the history key of a received message's digest.
pub fn digest_key(digest: &MessageDigest) -> Vec<u8> {
    [&[DIGEST_PREFIX][..], digest].concat()
}

/// Encodes a digest as a key and a value. The value is the time of receipt, big-endian.
pub fn encode_digest((digest, at): &(MessageDigest, Millis)) -> (Vec<u8>, Vec<u8>) {
    (digest_key(digest), at.to_be_bytes().to_vec())
}

/// Returns true if an archive run deletes the digest that has this value.
pub fn is_digest_expired(value: &[u8], plan: &ArchivePlan) -> bool {
    let at = value.try_into().map_or(0, Millis::from_be_bytes);
    day_of(at) < plan.expiry_day - DIGEST_DAYS
}

/// Describes the deliveries of a chat by messenger. Returns `None` for other chats.
pub fn channel_activity_to_api(state: &State, chat: &Chat) -> Option<api::ChannelActivity> {
    let link = chat.conversation.channel.as_deref()?;
    let channel = state.workspace().find_channel(&chat.channel);

    let failures = link.failures.iter();
    let failures = failures.map(|(number, reason)| api::ChannelFailure {
        number: *number,
        reason: reason.clone(),
    });
    let reactions = link.reactions.iter();
    let reactions = reactions.map(|(number, text)| api::ChannelReaction {
        number: *number,
        text: text.clone(),
    });
    let templates = channel.iter().flat_map(|channel| &channel.templates);
    let templates = templates.map(|template| api::ChannelTemplate {
        name: template.name.clone(),
        language: template.language.clone(),
        text: template.text.clone(),
    });

    let window_end = channel.and_then(|channel| channel.reply_window_end(link));
    Some(api::ChannelActivity {
        channel_id: chat.channel.clone(),
        provider: channel.map_or(0, |channel| channel.provider as i32),
        sent_number: link.sent_number,
        delivered_number: link.delivered_number,
        failures: failures.collect(),
        reply_window_ends_at: window_end.and_then(to_timestamp),
        templates: templates.collect(),
        reactions: reactions.collect(),
    })
}

pub(super) fn marks_to_api(marks: ChannelMarks) -> api::ChannelMarks {
    api::ChannelMarks {
        sent_at: to_timestamp(marks.sent_at),
        placeholder: marks.placeholder,
        edited: marks.edited,
        template: marks.template,
    }
}

pub(super) fn write_channel_marks(marks: &ChannelMarks) -> log::ChannelMarks {
    log::ChannelMarks {
        sent_at: marks.sent_at,
        placeholder: marks.placeholder.clone(),
        edited: marks.edited,
        template: marks.template.clone(),
    }
}

pub(super) fn read_channel_marks(marks: log::ChannelMarks) -> Box<ChannelMarks> {
    Box::new(ChannelMarks {
        sent_at: marks.sent_at,
        placeholder: marks.placeholder,
        edited: marks.edited,
        template: marks.template,
    })
}

pub(super) fn write_item(item: ChannelItem) -> log::ChannelItem {
    match item {
        ChannelItem::Message(number) => log::ChannelItem { number, notice: 0 },
        ChannelItem::Notice(notice) => log::ChannelItem {
            number: 0,
            notice: notice as u32,
        },
    }
}

pub(super) fn read_item(item: log::ChannelItem) -> CodecResult<ChannelItem> {
    let notice = read_notice(item.notice)?;
    Ok(notice.map_or(ChannelItem::Message(item.number), ChannelItem::Notice))
}

fn read_notice(number: u32) -> CodecResult<Option<ChannelNotice>> {
    let notice = ChannelNotice::from_repr(number as usize);
    require_known(notice, number, "channel.notice")
}

pub(super) fn write_link(link: &ChannelLink) -> log::ChannelLink {
    log::ChannelLink {
        recipient: link.recipient.clone(),
        visitor_wrote_at: link.visitor_wrote_at,
        waiting: link.waiting.iter().copied().map(write_item).collect(),
        sent_number: link.sent_number,
        delivered_number: link.delivered_number,
        failures: link.failures.clone(),
        last_notice: link.last_notice.map_or(0, |notice| notice as u32),
        numbers: link.numbers.clone(),
        reactions: link.reactions.clone(),
    }
}

pub(super) fn read_link(link: log::ChannelLink) -> CodecResult<Box<ChannelLink>> {
    let waiting = link.waiting.into_iter().map(read_item);

    Ok(Box::new(ChannelLink {
        recipient: link.recipient,
        visitor_wrote_at: link.visitor_wrote_at,
        waiting: waiting.collect::<CodecResult<_>>()?,
        sent_number: link.sent_number,
        delivered_number: link.delivered_number,
        failures: link.failures,
        last_notice: read_notice(link.last_notice)?,
        numbers: link.numbers,
        reactions: link.reactions,
    }))
}

pub(super) fn write_receipt(receipt: &ChannelReceipt) -> log::RecordChannelReceipt {
    log::RecordChannelReceipt {
        chat: receipt.chat.to_string(),
        channel: receipt.channel.clone(),
        number: receipt.number,
        progress: receipt.progress as u32,
        reason: receipt.reason.clone(),
        keys: receipt.keys.clone(),
    }
}

pub(super) fn read_receipt(receipt: log::RecordChannelReceipt) -> CodecResult<ChannelReceipt> {
    let progress = ChannelProgress::from_repr(receipt.progress as usize);

    Ok(ChannelReceipt {
        chat: receipt.chat.into(),
        channel: receipt.channel,
        number: receipt.number,
        progress: require_field(progress, "receipt.progress")?,
        reason: receipt.reason,
        keys: receipt.keys,
    })
}

#[cfg(test)]
mod tests {
    use meridian_routing::model::retention::days_to_ms;

    use super::*;

    #[test]
    fn a_digest_lasts_eight_whole_days() {
        let (_, value) = encode_digest(&([0; 16], days_to_ms(101) - 1));
        let is_expired_on = |expiry_day| {
            let plan = ArchivePlan {
                expiry_day,
                ..ArchivePlan::default()
            };
            is_digest_expired(&value, &plan)
        };

        assert!(!is_expired_on(108));
        assert!(is_expired_on(109));
    }
}
