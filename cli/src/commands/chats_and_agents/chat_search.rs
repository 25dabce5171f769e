//! `meridian chats search`.

use clap::{Args, ValueEnum};
use jiff::civil::Date;
use jiff::tz::TimeZone;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::history_service_client::HistoryServiceClient;
use meridian_proto::time::{Timestamp, to_timestamp};

use crate::commands::Context;
use crate::completers;
use crate::error::CliError;
use crate::time::parse_timestamp_ms;

/// The largest page that a node returns.
const PAGE_SIZE_MAX: u32 = 100;

/// Arguments of `meridian chats search`.
#[derive(Debug, Args)]
pub struct SearchChatsArgs {
    /// Words that must all occur; an argument with spaces is a phrase
    words: Vec<String>,
    /// Search only this part of each chat
    #[arg(long = "in", value_enum, value_name = "PART", requires = "words")]
    source: Option<TextSourceArg>,
    /// Only chats from this local day or time on, such as 2026-11-25
    #[arg(long, value_name = "DATE", value_parser = parse_start)]
    from: Option<Timestamp>,
    /// Only chats up to the end of this local day, or before this time
    #[arg(long, value_name = "DATE", value_parser = parse_end)]
    to: Option<Timestamp>,
    /// Only chats of this queue
    #[arg(long, value_name = "ID", add = completers::queue_ids())]
    queue: Option<String>,
    /// Only chats that this agent accepted
    #[arg(long, value_name = "ID", add = completers::agent_ids())]
    agent: Option<String>,
    /// Only chats of this contact id or email address
    #[arg(long, value_name = "ID")]
    contact: Option<String>,
    /// Only chats with exactly this reference, such as a ticket number
    #[arg(long)]
    reference: Option<String>,
    /// Only chats with this tag
    #[arg(long)]
    tag: Option<String>,
    /// Only chats with this rating, such as 1 or 1-2
    #[arg(long, value_parser = parse_ratings)]
    rating: Option<(u32, u32)>,
    /// Maximum number of chats
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum TextSourceArg {
    Messages,
    Notes,
    Comment,
    Contact,
    Tags,
}

fn parse_start(text: &str) -> Result<Timestamp, String> {
    parse_bound(text, Ok)
}

fn parse_end(text: &str) -> Result<Timestamp, String> {
    parse_bound(text, Date::tomorrow)
}

/// Parses a time, or a date. A date gives the start of the local day that `choose_day` returns.
fn parse_bound(
    text: &str,
    choose_day: fn(Date) -> Result<Date, jiff::Error>,
) -> Result<Timestamp, String> {
    let ms = parse_timestamp_ms(text).ok().or_else(|| {
        let day = Date::strptime("%F", text).and_then(choose_day).ok()?;
        let midnight = day.to_zoned_datetime(TimeZone::system()).ok()?;
        Some(midnight.timestamp().as_millisecond())
    });

    ms.and_then(to_timestamp)
        .ok_or_else(|| "write it like 2026-11-25 or 2026-11-25T14:30Z".to_owned())
}

fn parse_ratings(text: &str) -> Result<(u32, u32), String> {
    let (min, max) = text.split_once('-').unwrap_or((text, text));
    match (min.parse(), max.parse()) {
        (Ok(min @ 1..=5), Ok(max @ 1..=5)) if min <= max => Ok((min, max)),
        _ => Err("write it like 1 or 1-2, with ratings from 1 to 5".to_owned()),
    }
}

/// Restores the quotes that the shell has taken from a phrase.
fn quote_phrase(argument: &str) -> String {
    if argument.contains(' ') && !argument.contains('"') {
        format!("\"{argument}\"")
    } else {
        argument.to_owned()
    }
}

impl SearchChatsArgs {
    fn into_request(self) -> api::SearchChatsRequest {
        let words: Vec<_> = self.words.iter().map(|word| quote_phrase(word)).collect();
        let (min_rating, max_rating) = self.rating.unwrap_or_default();
        let source = match self.source {
            None => api::TextSource::Unspecified,
            Some(TextSourceArg::Messages) => api::TextSource::Messages,
            Some(TextSourceArg::Notes) => api::TextSource::Notes,
            Some(TextSourceArg::Comment) => api::TextSource::Comment,
            Some(TextSourceArg::Contact) => api::TextSource::Contact,
            Some(TextSourceArg::Tags) => api::TextSource::Tags,
        };

        api::SearchChatsRequest {
            query: words.join(" "),
            source: source.into(),
            starts_at: self.from,
            ends_at: self.to,
            queue_id: self.queue.unwrap_or_default(),
            agent_id: self.agent.unwrap_or_default(),
            contact: self.contact.unwrap_or_default(),
            tag: self.tag.unwrap_or_default(),
            reference: self.reference.unwrap_or_default(),
            min_rating,
            max_rating,
            ..api::SearchChatsRequest::default()
        }
    }
}

/// Prints the matching chats. Fails if the store is incomplete, so that no script misses chats.
pub(super) async fn search_chats(context: &Context, args: SearchChatsArgs) -> Result<(), CliError> {
    let limit = args.limit;
    let mut request = args.into_request();
    let mut chats = Vec::new();

    loop {
        request.page_size = PAGE_SIZE_MAX.min(limit - chats.len() as u32);
        let call = context.call(request.clone(), HistoryServiceClient::search_chats);
        let page = call.await?;

        let store = page.store.unwrap_or_default();
        if !store.complete {
            return Err(CliError::Failed(format!(
                "the node is rebuilding its search index ({}% done); wait, or use another \
                 --endpoint",
                store.percent
            )));
        }

        chats.extend(page.chats);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() || chats.len() >= limit as usize {
            break;
        }
    }

    context.output.print_list(&chats)?;
    if !request.page_token.is_empty() {
        let note = "older chats match too; raise --limit, or narrow the search";
        context.output.print_note(note);
    }
    Ok(())
}
