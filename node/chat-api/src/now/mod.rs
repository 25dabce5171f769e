//! Streams the supervisor's page Now: figures, the chats that need someone, queues and agents.
//!
//! One [`Scan`] of the open chats serves all streams of a node. Each stream selects its queues from
//! it, and sends the difference from its last update. Updates hold instants and no durations, so
//! the passing of time alone sends nothing.

mod agents;
mod needs;
mod scan;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{BoxStream, try_unfold};
use futures::{FutureExt as _, StreamExt as _};
use meridian_admission::access::Principal;
use meridian_core::ids::{ChatId, OrEmpty as _, QueueId};
use meridian_core::state::State;
use meridian_engine::convert::view::customer_wait_to_api;
use meridian_engine::driver::Driver;
use meridian_engine::pagination::parse_page_size;
use meridian_engine::waiting_customers::add_customers;
use meridian_proto::livechat::v1::{
    ChatNeed, CustomerWait, LeftOpenChats, NowAgent, NowFigures, NowRegion, NowUpdate, QueueState,
    WatchNowRequest,
};
use meridian_rpc::status::permission_denied;
use meridian_time::UtcTime;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use tonic::Status;

use self::agents::add_agents;
use self::needs::explain_need;
use self::scan::{CaseKind, ChatCase, Scan};
use crate::chat_list::{ChatRows, HEARTBEAT_INTERVAL, SentChatList};
use crate::drain::wait_redirect;
use crate::supervisor::{WatchUpdate, check_queue_filter, check_region_filter, watch_updates};
use crate::wallboard::sum_service_levels;

const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which all streams share a scan.
const SCAN_KEPT: Duration = Duration::from_millis(500);
const PAGE_SIZE_DEFAULT: u32 = 25;
const PAGE_SIZE_MAX: u32 = 300;

/// Serves `WatchNow`.
pub(crate) struct NowFeed {
    driver: Arc<Driver>,
    rows: Arc<ChatRows>,
    /// The latest scan and its expiry.
    latest: Mutex<Option<(Arc<Scan>, Instant)>>,
}

impl NowFeed {
    pub(crate) fn new(driver: Arc<Driver>, rows: Arc<ChatRows>) -> Arc<Self> {
        Arc::new(Self {
            driver,
            rows,
            latest: Mutex::default(),
        })
    }

    /// Checks a request, and starts its stream.
    pub(crate) fn open_stream(
        self: Arc<Self>,
        principal: Arc<Principal>,
        mut request: WatchNowRequest,
    ) -> Result<BoxStream<'static, Result<NowUpdate, Status>>, Status> {
        request.page_size = parse_page_size(request.page_size, PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX)?;
        select_queues(&self.driver.state(), &principal, &request)?;

        let watch = NowWatch {
            redirect: wait_redirect(self.driver.clone()).boxed(),
            feed: self,
            principal,
            request,
            sent: SentPage::default(),
        };
        let updates = try_unfold(watch, |mut watch| async move {
            let update = watch.next_update().await?;
            Ok::<_, Status>(Some((update, watch)))
        });
        Ok(updates.boxed())
    }

    /// Returns the changes since `sent`, and records them there.
    async fn build_update(
        &self,
        principal: &Principal,
        request: &WatchNowRequest,
        sent: &mut SentPage,
    ) -> Result<NowUpdate, Status> {
        let scan = self.load_scan().await;
        let now = self.driver.now();
        let page = {
            let state = self.driver.state();
            let queues = select_queues(&state, principal, request)?;
            build_page(&state, &scan, Selection::new(&state, queues, request), now)
        };

        let readable = &page.readable_queues;
        let rows = self
            .rows
            .load_rows(&page.chat_ids, |chat| readable.contains(&chat.queue))
            .await;

        let before = sent.figures.replace(page.figures);
        Ok(NowUpdate {
            complete: before.is_none(),
            figures: (before != Some(page.figures)).then_some(page.figures),
            chats: sent.chats.replace_rows(rows, page.has_more_chats),
            needs: replace_items(&mut sent.needs, page.needs),
            queues: replace_items(&mut sent.queues, page.queues),
            regions: replace_items(&mut sent.regions, page.regions),
            agents: replace_items(&mut sent.agents, page.agents),
            left_open: replace_items(&mut sent.left_open, page.left_open),
        })
    }

    async fn load_scan(&self) -> Arc<Scan> {
        let mut latest = self.latest.lock().await;
        if let Some((scan, expiry)) = latest.as_ref()
            && Instant::now() < *expiry
        {
            return scan.clone();
        }

        let scan = Arc::new(Scan::read(&self.driver));
        *latest = Some((scan.clone(), Instant::now() + SCAN_KEPT));
        scan
    }
}

/// The state of one stream. The connection polls it only if it can send.
struct NowWatch {
    feed: Arc<NowFeed>,
    principal: Arc<Principal>,
    request: WatchNowRequest,
    sent: SentPage,
    /// Completes when the client must use another node.
    redirect: BoxFuture<'static, Status>,
}

impl NowWatch {
    /// Waits until the page has changed, or until a heartbeat is due.
    async fn next_update(&mut self) -> Result<NowUpdate, Status> {
        let heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;

        loop {
            if self.sent.figures.is_some() {
                tokio::select! {
                    biased;
                    status = &mut self.redirect => return Err(status),
                    () = sleep(UPDATE_INTERVAL) => {}
                }
            }

            let update = self
                .feed
                .build_update(&self.principal, &self.request, &mut self.sent)
                .await?;
            if update != NowUpdate::default() || Instant::now() >= heartbeat_at {
                return Ok(update);
            }
        }
    }
}

/// Returns the queues that the principal supervises now, within the request's filter.
fn select_queues(
    state: &State,
    principal: &Principal,
    request: &WatchNowRequest,
) -> Result<BTreeSet<QueueId>, Status> {
    check_queue_filter(state, &request.queue_id)?;
    check_region_filter(state, &request.region_id)?;

    let mut queues = principal.list_supervised_queues(state);
    if !request.queue_id.is_empty() {
        queues.retain(|queue| *queue == request.queue_id);
        if queues.is_empty() {
            return Err(permission_denied("you do not supervise this queue"));
        }
    }
    Ok(queues.into_iter().map(QueueId::from).collect())
}

/// The part of the workspace that one stream shows.
struct Selection<'a> {
    /// The queues whose chats the stream may show.
    readable_queues: BTreeSet<QueueId>,
    /// The part of `readable_queues` that the region's agents serve.
    listed_queues: BTreeSet<QueueId>,
    request: &'a WatchNowRequest,
}

impl<'a> Selection<'a> {
    fn new(
        state: &State,
        readable_queues: BTreeSet<QueueId>,
        request: &'a WatchNowRequest,
    ) -> Self {
        let mut listed_queues = readable_queues.clone();
        if !request.region_id.is_empty() {
            let agents = state.agents().values();
            let served: BTreeSet<&QueueId> = agents
                .filter(|agent| agent.config.region.as_str() == request.region_id)
                .flat_map(|agent| &agent.config.queues)
                .map(|assignment| &assignment.queue)
                .collect();
            listed_queues.retain(|queue| served.contains(queue));
        }

        Self {
            readable_queues,
            listed_queues,
            request,
        }
    }

    fn covers_region(&self, region: &str) -> bool {
        self.request.region_id.is_empty() || self.request.region_id == region
    }

    fn covers_case(&self, case: &ChatCase) -> bool {
        match &case.owner {
            Some(owner) => {
                self.readable_queues.contains(&case.queue)
                    && self.covers_region(owner.region.as_str())
            }
            None => self.listed_queues.contains(&case.queue),
        }
    }
}

/// The whole content of a stream at one time. Its maps have the items' ids as keys.
#[derive(Default)]
struct NowPage {
    figures: NowFigures,
    readable_queues: BTreeSet<QueueId>,
    chat_ids: Vec<ChatId>,
    has_more_chats: bool,
    needs: BTreeMap<String, ChatNeed>,
    queues: BTreeMap<String, QueueState>,
    regions: BTreeMap<String, NowRegion>,
    agents: BTreeMap<String, NowAgent>,
    left_open: BTreeMap<String, LeftOpenChats>,
}

fn build_page(state: &State, scan: &Scan, selection: Selection<'_>, now: UtcTime) -> NowPage {
    let cases = scan.cases.iter();
    let cases: Vec<&ChatCase> = cases.filter(|case| selection.covers_case(case)).collect();
    let mut page = NowPage::default();

    count_cases(&mut page.figures, &cases);
    if selection.request.left_open_by.is_none() {
        add_chats(&mut page, state, &cases, selection.request.page_size, now);
    }
    add_left_open(&mut page, state, &cases, selection.request);
    add_queues(&mut page, scan, &selection);
    add_agents(&mut page, state, &selection, &cases, now);
    mark_empty_offices(&mut page, scan, &selection);
    page.readable_queues = selection.readable_queues;
    page
}

fn count_cases(figures: &mut NowFigures, cases: &[&ChatCase]) {
    let customers = figures.customers.get_or_insert_default();
    for case in cases {
        figures.needing_attention += u32::from(case.needs_someone);
        figures.in_time += u32::from(case.wait.is_some() && !case.needs_someone);
        add_customers(customers, &case.customers);
    }

    figures.longest_live_wait = find_longest_wait(cases, CaseKind::Live);
    figures.longest_backlog_wait = find_longest_wait(cases, CaseKind::Backlog);
}

fn find_longest_wait(cases: &[&ChatCase], kind: CaseKind) -> Option<CustomerWait> {
    let cases = cases.iter().filter(|case| case.kind == kind);
    let waits = cases.filter_map(|case| case.wait);
    waits
        .min_by_key(|wait| wait.started_at)
        .map(customer_wait_to_api)
}

/// Lists the first chats of each kind, so that old email cannot push a live visitor off the page.
fn add_chats(page: &mut NowPage, state: &State, cases: &[&ChatCase], page_size: u32, now: UtcTime) {
    let mut counts: BTreeMap<CaseKind, u32> = BTreeMap::new();
    for case in cases.iter().filter(|case| case.needs_someone) {
        let count = counts.entry(case.kind).or_default();
        if *count == page_size {
            page.has_more_chats = true;
            continue;
        }

        // The chat may have moved, or found its agent, since the scan.
        let chat = state.chats().get(&case.chat);
        let chat = chat.filter(|chat| chat.queue == case.queue);
        if let Some(need) = chat.and_then(|chat| explain_need(state, chat, now)) {
            *count += 1;
            page.chat_ids.push(case.chat.clone());
            page.needs.insert(need.chat_id.clone(), need);
        }
    }
}

/// Counts each agent's forgotten chats, and lists those of the agent whom the request names.
fn add_left_open(
    page: &mut NowPage,
    state: &State,
    cases: &[&ChatCase],
    request: &WatchNowRequest,
) {
    let cases = cases.iter().filter(|case| case.kind == CaseKind::Forgotten);
    let chats = cases.filter_map(|case| state.chats().get(&case.chat));

    // A chat may have been settled since the scan.
    for chat in chats.filter(|chat| chat.is_left_open()) {
        let id = chat.answered_by.or_empty();
        let line = page.left_open.entry(id.to_owned()).or_insert_with(|| {
            let agent = chat.parked_by().and_then(|id| state.agents().get(id));
            LeftOpenChats {
                agent_id: id.to_owned(),
                agent_name: agent.map(|a| a.config.name.clone()).unwrap_or_default(),
                ..Default::default()
            }
        });
        line.count += 1;

        if request.left_open_by.as_deref() == Some(id) {
            page.has_more_chats = line.count > request.page_size;
            if !page.has_more_chats {
                page.chat_ids.push(chat.id.clone());
            }
        }
    }
}

fn mark_empty_offices(page: &mut NowPage, scan: &Scan, selection: &Selection<'_>) {
    for (id, queues) in &scan.empty_offices {
        if let Some(region) = page.regions.get_mut(id.as_str()) {
            region.unattended = !queues.is_disjoint(&selection.listed_queues);
        }
    }
}

fn add_queues(page: &mut NowPage, scan: &Scan, selection: &Selection<'_>) {
    for id in &selection.listed_queues {
        if let Some(queue) = scan.queues.get(id) {
            page.queues.insert(id.to_string(), queue.clone());
        }
    }

    let total = sum_service_levels(page.queues.values());
    page.figures.service_level = total.stats.service_level();
    page.figures.service_level_target = total.target;
    page.figures.judged = total.stats.count_judged();
    page.figures.answered_in_target = total.stats.in_target;
}

/// The content that a stream has sent so far.
#[derive(Default)]
struct SentPage {
    /// `None` before the first update.
    figures: Option<NowFigures>,
    chats: SentChatList,
    needs: BTreeMap<String, ChatNeed>,
    queues: BTreeMap<String, QueueState>,
    regions: BTreeMap<String, NowRegion>,
    agents: BTreeMap<String, NowAgent>,
    left_open: BTreeMap<String, LeftOpenChats>,
}

/// Records items as sent, and returns their difference from the last ones.
fn replace_items<T: WatchUpdate>(
    sent: &mut BTreeMap<String, T>,
    items: BTreeMap<String, T>,
) -> Vec<T> {
    let updates = watch_updates(sent, &items);
    *sent = items;
    updates
}

impl WatchUpdate for ChatNeed {
    fn tombstone(id: &str) -> Self {
        Self {
            chat_id: id.to_owned(),
            removed: true,
            ..Default::default()
        }
    }
}

impl WatchUpdate for LeftOpenChats {
    fn tombstone(id: &str) -> Self {
        Self {
            agent_id: id.to_owned(),
            removed: true,
            ..Default::default()
        }
    }
}

impl WatchUpdate for NowRegion {
    fn tombstone(id: &str) -> Self {
        Self {
            region_id: id.to_owned(),
            removed: true,
            ..Default::default()
        }
    }
}

impl WatchUpdate for NowAgent {
    fn tombstone(id: &str) -> Self {
        Self {
            agent_id: id.to_owned(),
            removed: true,
            ..Default::default()
        }
    }
}
