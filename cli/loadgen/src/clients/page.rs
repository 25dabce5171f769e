//! The calls that the widget and the desk make besides messages.
//!
//! Nobody waits for these calls on a page, so they run as tasks of their own.

use std::sync::Arc;
use std::time::Duration;

use meridian_client::{ChatParticipant, EntryList, error_reason};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::file_service_client::FileServiceClient;
use meridian_proto::livechat::v1::inbox_service_client::InboxServiceClient;
use meridian_proto::livechat::v1::page_service_client::PageServiceClient;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::{Code, Status};

use super::connection::{ClientChannel, ClientRotation};
use super::recorder::ClientRecorder;
use super::talker::RACE_REASONS;

/// Time in which a person types one message.
const TYPING_TIME: Duration = Duration::from_secs(12);
/// Interval between the typing notices of a page.
const TYPING_INTERVAL: Duration = Duration::from_secs(4);
/// Interval in which the desk reads its settings again.
const DESK_REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// Pause before the desk replaces an inbox stream.
const INBOX_RETRY_DELAY: Duration = Duration::from_secs(1);

/// One person's page in one chat.
pub(super) struct ChatPage<N> {
    pub participant: ChatParticipant<ClientChannel>,
    /// The session epoch while the chat is active.
    pub active_epoch: watch::Receiver<Option<u64>>,
    pub recorder: Arc<N>,
}

impl<N: ClientRecorder> ChatPage<N> {
    /// Sends the typing notices for a message that is due at `sends_at`.
    pub async fn report_typing(mut self, sends_at: Instant) {
        for at in list_typing_times(Instant::now(), sends_at) {
            sleep_until(at).await;
            if !self.follow_session() {
                return;
            }

            if let Err(status) = self.participant.set_typing(EntryList::Public).await {
                report_rejection(&*self.recorder, "a typing notice", &status);
            }
        }
    }

    /// Marks each number of `unread` as read, until its sender is dropped.
    pub async fn mark_read(mut self, mut unread: watch::Receiver<u32>) {
        while unread.changed().await.is_ok() {
            let number = *unread.borrow_and_update();
            if self.follow_session()
                && let Err(status) = self.participant.mark_read(number).await
            {
                report_rejection(&*self.recorder, "a read mark", &status);
            }
        }
    }

    /// Adopts the agent's current epoch. Returns false unless the chat is active.
    fn follow_session(&mut self) -> bool {
        let is_open = self.active_epoch.has_changed().is_ok();
        let epoch = *self.active_epoch.borrow();
        if let Some(staff) = &mut self.participant.staff {
            staff.epoch = epoch.unwrap_or(staff.epoch);
        }
        is_open && epoch.is_some()
    }
}

/// Returns the times of the typing notices before a message. None is earlier than `now`.
fn list_typing_times(now: Instant, sends_at: Instant) -> Vec<Instant> {
    let length = sends_at.saturating_duration_since(now).min(TYPING_TIME);
    let times = (0..).map(|n| sends_at - length + TYPING_INTERVAL * n);
    times.take_while(|at| *at < sends_at).collect()
}

/// Makes the calls of an open desk until it is dropped: the inbox stream and the refresh.
pub(super) async fn keep_desk_open<N: ClientRecorder>(
    nodes: ClientRotation,
    agent_id: String,
    recorder: Arc<N>,
) {
    // The key of all agents has no inbox. The operator's certificate can open each one.
    let inbox = follow_inbox(nodes.clone().without_authorization(), &agent_id, &*recorder);
    tokio::join!(inbox, refresh_desk(nodes, &agent_id, &*recorder));
}

/// Follows the sizes of the inbox's lists, as the desk does while it shows the agent's own chats.
async fn follow_inbox<N: ClientRecorder>(mut nodes: ClientRotation, agent_id: &str, recorder: &N) {
    let request = api::WatchInboxRequest {
        agent_id: agent_id.to_owned(),
        ..Default::default()
    };

    loop {
        let opened = nodes.call(request.clone(), |channel, request| async move {
            InboxServiceClient::new(channel).watch_inbox(request).await
        });
        let mut updates = match opened.await {
            Ok(updates) => updates,
            Err(status) => return report_rejection(recorder, "an inbox stream", &status),
        };

        while let Ok(Some(_)) = updates.message().await {}
        sleep(INBOX_RETRY_DELAY).await;
    }
}

async fn refresh_desk<N: ClientRecorder>(mut nodes: ClientRotation, agent_id: &str, recorder: &N) {
    let mut request = api::GetDeskRequest {
        agent_id: agent_id.to_owned(),
        ..Default::default()
    };

    loop {
        match read_desk(&mut nodes, request.clone()).await {
            Ok(desk) => request.known = desk.digests,
            Err(status) => return report_rejection(recorder, "a desk's refresh", &status),
        }
        sleep(DESK_REFRESH_INTERVAL).await;
    }
}

async fn read_desk(
    nodes: &mut ClientRotation,
    request: api::GetDeskRequest,
) -> Result<api::GetDeskResponse, Status> {
    let caller = nodes.call(api::WhoAmIRequest {}, |channel, request| async move {
        PageServiceClient::new(channel).who_am_i(request).await
    });
    caller.await?;

    let options = api::GetFileOptionsRequest::default();
    let options = nodes.call(options, |channel, request| async move {
        FileServiceClient::new(channel)
            .get_file_options(request)
            .await
    });
    options.await?;

    let desk = nodes.call(request, |channel, request| async move {
        PageServiceClient::new(channel).get_desk(request).await
    });
    desk.await
}

/// Reports a call that can never succeed, because the test would then omit its load.
///
/// Other errors are ignored, as on a page. For example, a node of release 0.1 has no inbox.
fn report_rejection<N: ClientRecorder>(recorder: &N, call: &str, status: &Status) {
    let is_lasting = matches!(
        status.code(),
        Code::Unauthenticated | Code::PermissionDenied
    );
    if is_lasting && !RACE_REASONS.contains(&error_reason(status).as_str()) {
        recorder.on_client_error(format!("a node rejected {call}: {}", status.message()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typing_notices_precede_the_message() {
        let now = Instant::now();
        for (pause, expected) in [(60, vec![48, 52, 56]), (5, vec![0, 4]), (0, vec![])] {
            let times = list_typing_times(now, now + Duration::from_secs(pause));
            let seconds = Vec::from_iter(times.iter().map(|at| (*at - now).as_secs()));
            assert_eq!(seconds, expected);
        }
    }
}
