//! `meridian chats watch`: prints a chat's changes and its conversation.

use std::cell::RefCell;

use meridian_client::{ChatParticipant, ConversationFollower, FollowOptions};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use tokio::sync::Notify;

use crate::commands::{Context, watch};
use crate::error::CliError;
use crate::output::{DisplayClock, Output};
use crate::render::{format_chat_change, format_entry, merge_lists};

/// Prints changes and entries until the chat closes. The closed state is the last line.
pub(crate) async fn watch_chat(context: &Context, chat_id: String) -> Result<(), CliError> {
    let output = &context.output;
    let found = Notify::new();
    let mut last = api::Chat::default();

    let states = for_each_change(context, chat_id.clone(), |chat| {
        found.notify_one();
        // A message changes only these fields, and has its own line.
        (last.log_index, last.response_times) = (chat.log_index, chat.response_times);
        let closed = chat.phase() == api::ChatPhase::Closed;
        if std::mem::replace(&mut last, chat.clone()) != chat && !closed {
            print_chat_change(output, &chat)?;
        }
        Ok(closed)
    });
    let entries = async {
        found.notified().await;
        print_entries(context, &chat_id).await
    };
    watch::until_interrupted(async { tokio::try_join!(states, entries) }).await?;

    print_chat_change(output, &last)
}

fn print_chat_change(output: &Output, chat: &api::Chat) -> Result<(), CliError> {
    output.print_event(chat, || {
        if output.quiet {
            chat.chat_id.clone()
        } else {
            format_chat_change(chat, &DisplayClock::system())
        }
    })
}

/// Prints the conversation, if the caller may read it.
async fn print_entries(context: &Context, chat_id: &str) -> Result<(), CliError> {
    let output = &context.output;
    if output.only_ids() {
        return Ok(());
    }
    let supervisor = Some(api::StaffMember::default());
    let reader = ChatParticipant::new(context.cluster.node_rotation(), chat_id, supervisor);
    let mut follower = ConversationFollower::new(reader, FollowOptions::default());
    let status = loop {
        match follower.next_update().await {
            Ok(Some(update)) => {
                for entry in merge_lists(&update) {
                    output.print_event(&entry, || {
                        format_entry(&entry, &DisplayClock::system(), output.paint)
                    })?;
                }
            }
            Ok(None) => return Ok(()),
            Err(status) => break status,
        }
    };
    // Auditors may read no messages, and an assist has none of its own.
    output.print_note(&format!("messages are not shown: {}", status.message()));
    Ok(())
}

/// Passes the chat and each later change to `on_change`, until it returns true.
pub(crate) async fn for_each_change(
    context: &Context,
    chat_id: String,
    mut on_change: impl FnMut(api::Chat) -> Result<bool, CliError>,
) -> Result<(), CliError> {
    let request = api::GetChatRequest {
        chat_id,
        ..Default::default()
    };
    let next_nodes = RefCell::new(context.cluster.with_frequent_pings());
    let open = async || {
        let nodes = next_nodes.borrow().clone();
        let call = nodes.open_stream(request.clone(), SupervisorServiceClient::watch_chat);
        let answer = call.await?;

        // This node may be frozen when the stream breaks.
        next_nodes.replace(nodes.with_last(&answer.endpoint));
        Ok::<_, CliError>(answer)
    };

    let mut last: Option<api::Chat> = None;
    let skip_stale = |chat: api::Chat| {
        // A reopened stream repeats the last state, or an older one if the replica lags.
        let old = |last: &api::Chat| chat.log_index < last.log_index || chat == *last;
        if last.as_ref().is_some_and(old) {
            return Ok(false);
        }
        last = Some(chat.clone());
        on_change(chat)
    };
    watch::for_each_message(context, open, skip_stale).await
}
