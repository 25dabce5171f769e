//! An operator who erases visitors, and the checks that nothing of them stays readable.

use anyhow::{bail, ensure};
use meridian_client::{ChatParticipant, EntryList};
use meridian_proto::livechat::v1::privacy_service_client::PrivacyServiceClient;
use meridian_proto::livechat::v1::*;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::{Instant, timeout};
use tonic::{Code, Status};

use crate::audit::{AUDIT_TIMEOUT, read_chat};
use crate::harness::{RunPhase, WorkloadHarness, random_delay};
use crate::observers::supervisor_staff;
use crate::operator::OPERATOR;

/// The number of latest chats that the operator chooses from. Most of them are still open.
const CANDIDATES: usize = 12;

/// Erases a recent visitor now and then, until the run ends.
pub async fn run_erasures(harness: WorkloadHarness, seed: u64) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    loop {
        let pause = random_delay(&mut random, 2_000, 20_000);
        if harness.sleep_or_phase(pause, RunPhase::Done).await {
            return;
        }
        let Some((chat, request)) = choose_erasure(&harness, &mut random) else {
            continue;
        };

        if let Err(error) = erase_chat(&harness, &mut random, &chat, request).await {
            let violation = format!("erasure of {chat}: {error}");
            harness.checker.record_violation(violation);
        }
    }
}

/// Chooses a chat, and names it by its id, its address or its visitor.
fn choose_erasure(
    harness: &WorkloadHarness,
    random: &mut ChaCha8Rng,
) -> Option<(String, EraseVisitorRequest)> {
    let results = harness.results.lock();
    let recent = &results.chats[results.chats.len().saturating_sub(CANDIDATES)..];
    let (_, chat) = recent.choose(random)?;
    let journey = results.journeys.get(chat)?;

    let mut request = EraseVisitorRequest {
        actor: "privacy".to_owned(),
        ..Default::default()
    };
    match (
        random.random_range(0..3),
        &journey.address,
        &journey.contact,
    ) {
        (0, Some(address), _) => request.email.clone_from(address),
        (1, _, Some(contact)) => request.visitor_id.clone_from(contact),
        _ => request.chat_id.clone_from(chat),
    }
    Some((chat.clone(), request))
}

/// Retries an erasure until it is acknowledged, and then tries to read the chat.
async fn erase_chat(
    harness: &WorkloadHarness,
    random: &mut ChaCha8Rng,
    chat: &str,
    request: EraseVisitorRequest,
) -> anyhow::Result<()> {
    let mut nodes = harness.random_rotation(OPERATOR, random);
    let erasure = nodes.call(request, |channel, request| async move {
        let mut client = PrivacyServiceClient::new(channel);
        client.erase_visitor(request).await.map_err(retry_internal)
    });
    erasure.await?;

    harness.trace.log_event(format!("{chat} is erased"));
    harness.with_journey(chat, |journey| {
        journey.erased_at.get_or_insert_with(Instant::now);
    });

    nodes.rotate();
    check_not_found(read_chat(&mut nodes, chat).await)
}

/// Makes an internal error transient. A node with a corrupt or full disk reports one.
pub(crate) fn retry_internal(status: Status) -> Status {
    match status.code() {
        Code::Internal => Status::unavailable(status.message()),
        _ => status,
    }
}

/// Checks that no node returns an erased chat, its messages or its notes. Returns their number.
///
/// # Errors
/// Something is readable.
pub async fn check_erased_chats(harness: &WorkloadHarness) -> anyhow::Result<usize> {
    let erased = harness.checker.erased_chats();
    let nodes = harness.nodes.lock().clone();

    for node in nodes {
        let mut rotation = harness.pinned_rotation(OPERATOR, node);
        for chat in &erased {
            let mut reader = ChatParticipant::new(rotation.clone(), chat, Some(supervisor_staff()));
            let reads = async {
                check_not_found(read_chat(&mut rotation, chat).await)?;
                check_not_found(reader.list_entries(EntryList::Public, 0, 0).await)?;
                check_not_found(reader.list_entries(EntryList::Internal, 0, 0).await)
            };
            if let Err(error) = timeout(AUDIT_TIMEOUT, reads).await? {
                bail!("erasure of {chat} on node {node}: {error}");
            }
        }
    }
    Ok(erased.len())
}

fn check_not_found(read: Result<impl std::fmt::Debug, Status>) -> anyhow::Result<()> {
    ensure!(
        matches!(&read, Err(status) if status.code() == Code::NotFound),
        "a later read returned {read:?}"
    );
    Ok(())
}
