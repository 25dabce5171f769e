//! Compares whole frames with the golden files in `testdata/top`. `REWRITE=1` updates them.

use std::path::Path;

use meridian_proto::livechat::v1 as api;
use meridian_proto::time::{to_duration, to_timestamp};
use ratatui::buffer::Buffer;
use ratatui::crossterm::event::{KeyCode, KeyEvent};
use ratatui::layout::Rect;
use ratatui::style::Color;

use super::buffer_to_text;
use super::draw::{Theme, draw_frame};
use super::model::{DashboardModel, DataSource, ModelUpdate, StreamUpdate};
use super::nodes::NodePoll;
use super::tables::TableKind;
use super::ui_state::{Overlay, UiState};
use crate::output::DisplayClock;

#[path = "../../../../tests/integration/support/golden.rs"]
mod golden;

const PLAIN: Theme = Theme { colour: false };
const ENDPOINT: &str = "https://eu.example:7001";

fn fixed_clock() -> DisplayClock {
    let now = "2026-12-17T14:30:05Z".parse::<jiff::Timestamp>().unwrap();
    DisplayClock {
        now_ms: now.as_millisecond(),
        time_zone: jiff::tz::TimeZone::UTC,
    }
}

fn sample_agent(id: &str, region: &str, presence: api::Presence, load: u32) -> api::AgentState {
    api::AgentState {
        agent_id: id.to_owned(),
        name: id[..1].to_uppercase() + &id[1..],
        region_id: region.to_owned(),
        presence: presence.into(),
        on_shift: presence != api::Presence::Offline,
        load,
        capacity: 3,
        node_id: 1,
        shift_changes_at: to_timestamp(fixed_clock().now_ms + 5_400_000),
        ..Default::default()
    }
}

fn sample_agents() -> Vec<api::AgentState> {
    use api::Presence::*;
    vec![
        sample_agent("ana", "eu", Available, 1),
        sample_agent("bruno", "eu", Available, 3),
        sample_agent("chloe", "eu", Disconnected, 2),
        sample_agent("dana", "us", Available, 0),
        sample_agent("eli", "us", NotResponding, 0),
        sample_agent("fern", "us", Break, 1),
        sample_agent("goro", "ap", Offline, 0),
        sample_agent("hana", "ap", Offline, 0),
        api::AgentState {
            on_shift: true,
            ..sample_agent("ivo", "eu", Offline, 0)
        },
    ]
}

fn sample_queues() -> Vec<api::QueueState> {
    let now_ms = fixed_clock().now_ms;
    let queue = |id: &str, waiting, waited_ms, service_level| api::QueueState {
        queue_id: id.to_owned(),
        open: true,
        waiting,
        customers: Some(api::WaitingCustomers {
            total: waiting,
            in_line: waiting,
            oldest_live_at: to_timestamp(if waiting > 0 { now_ms - waited_ms } else { 0 }),
            ..Default::default()
        }),
        agents_ready: 2,
        active: 4,
        service_level,
        service_level_target: 90,
        ..Default::default()
    };
    vec![
        api::QueueState {
            open: false,
            opens_at: to_timestamp(now_ms + 63_000_000),
            deferred: 4,
            active: 0,
            agents_ready: 0,
            ..queue("billing", 0, 0, None)
        },
        queue("sales", 2, 12_000, Some(97)),
        api::QueueState {
            agents_ready: 0,
            ..queue("support", 9, 80_000, Some(82))
        },
        queue("support-vip", 1, 50_000, Some(90)),
    ]
}

fn sample_config() -> api::Configuration {
    let region = |id: &str, zone: &str| api::Region {
        id: id.to_owned(),
        time_zone: zone.to_owned(),
        ..Default::default()
    };
    api::Configuration {
        regions: vec![
            region("ap", "Asia/Singapore"),
            region("eu", "Europe/Berlin"),
            region("remote", "Etc/UTC"),
            region("us", "America/New_York"),
        ],
        queues: vec![api::Queue {
            id: "support-vip".to_owned(),
            service_level_threshold: to_duration(120_000),
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Returns a poll of three nodes with the given leader and log length.
fn nodes_update(leader_id: u64, log: u64, stale_ms: u64) -> ModelUpdate {
    let regions = ["eu", "us", "ap"];
    let member = |node_id: u64| api::Member {
        node_id,
        region_id: regions[node_id as usize - 1].to_owned(),
        voter: true,
        leader: node_id == leader_id,
        matched_index: if node_id == 2 { log - 3 } else { log },
        ..Default::default()
    };
    let said = |node_id: u64| NodePoll {
        endpoint: format!("https://{}.example:7001", regions[node_id as usize - 1]),
        status: Ok(api::GetClusterStatusResponse {
            cluster_id: "helpdesk".to_owned(),
            node_id,
            leader_id,
            last_log_index: log,
            committed_index: log,
            applied_index: log,
            members: [1, 2, 3].map(member).into(),
            not_ready: match leader_id {
                0 => "no leader with a majority has answered it".to_owned(),
                _ => String::new(),
            },
            ..Default::default()
        }),
        stale_ms,
    };
    ModelUpdate::Nodes([1, 2, 3].map(said).into())
}

/// Returns a model of a European afternoon, last updated at `now_ms`.
fn model_of(now_ms: i64) -> DashboardModel {
    let mut model = DashboardModel::default();
    model.apply_update(nodes_update(1, 48_113, 0), now_ms - 2_000);
    model.apply_update(nodes_update(1, 48_213, 0), now_ms);
    model.apply_update(ModelUpdate::Config(Some(Box::new(sample_config()))), now_ms);
    let from = || ENDPOINT.to_owned();
    model.apply_update(
        ModelUpdate::Agents(StreamUpdate::Snapshot(from(), sample_agents())),
        now_ms,
    );
    model.apply_update(
        ModelUpdate::Queues(StreamUpdate::Snapshot(from(), sample_queues())),
        now_ms,
    );
    model.apply_update(ModelUpdate::Waiting(sample_chats(), false), now_ms);
    model
}

fn sample_chats() -> Vec<api::Chat> {
    let chat = |queue: &str, position: u32, region: &str, waited_ms| api::Chat {
        chat_id: format!("{queue}-{position}"),
        queue_id: queue.to_owned(),
        phase: api::ChatPhase::Waiting.into(),
        languages: vec!["de".to_owned()],
        region_id: region.to_owned(),
        position,
        arrived_at: to_timestamp(fixed_clock().now_ms - waited_ms),
        ..Default::default()
    };
    let support = (1..=9).map(|place| {
        let region = if place > 7 { "us" } else { "eu" };
        chat("support", place, region, 85_000 - i64::from(place) * 5_000)
    });
    let others = [
        chat("sales", 1, "us", 12_000),
        chat("sales", 2, "us", 4_000),
        chat("support-vip", 1, "", 50_000),
        api::Chat {
            phase: api::ChatPhase::Offered.into(),
            offered_to: vec!["dana".to_owned()],
            position: 0,
            ..chat("sales", 3, "us", 15_000)
        },
    ];
    support.chain(others).collect()
}

fn model() -> DashboardModel {
    model_of(fixed_clock().now_ms)
}

fn buffer(
    model: &DashboardModel,
    look: &UiState,
    (width, height): (u16, u16),
    theme: Theme,
) -> Buffer {
    let mut buf = Buffer::empty(Rect::new(0, 0, width, height));
    draw_frame(&mut buf, model, look, theme, &fixed_clock());
    buf
}

fn frame(model: &DashboardModel, size: (u16, u16), theme: Theme) -> String {
    buffer_to_text(&buffer(model, &UiState::default(), size, theme))
}

/// Compares a frame with its golden file, or rewrites the file.
fn assert_golden_frame(name: &str, frame: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/top");
    golden::assert_golden(&Path::new(folder).join(format!("{name}.txt")), frame);
}

#[test]
fn draws_a_small_screen() {
    assert_golden_frame("80x24", &frame(&model(), (80, 24), PLAIN));
}

#[test]
fn draws_a_large_screen_and_matches_the_docs() {
    let frame = frame(&model(), (120, 40), PLAIN);
    assert_golden_frame("120x40", &frame);
    let block = format!("```\n{frame}```\n");
    meridian_local_cluster::assert_doc_section("operate/observability.md", "top", &block);
}

#[test]
fn shows_data_age_without_a_leader() {
    let mut model = model_of(fixed_clock().now_ms - 12_000);
    model.apply_update(nodes_update(0, 48_213, 12_000), fixed_clock().now_ms);
    let frame = frame(&model, (80, 24), PLAIN);
    assert!(
        frame.contains("NO LEADER") && frame.contains("12s old"),
        "{frame}"
    );
    assert!(frame.contains("support-vip"), "{frame}");
    assert_golden_frame("no-leader", &frame);
}

#[test]
fn reports_a_shared_error_once() {
    let mut model = model();
    for part in [DataSource::Agents, DataSource::Queues] {
        let why = "cannot reach the cluster: no endpoint answered".to_owned();
        model.apply_update(
            ModelUpdate::Failed(part, why),
            fixed_clock().now_ms - 30_000,
        );
    }
    let frame = frame(&model, (80, 24), PLAIN);
    assert_eq!(
        frame.matches("cannot reach the cluster").count(),
        1,
        "{frame}"
    );
    assert!(
        frame.contains("1 problem") && frame.contains("30s old"),
        "{frame}"
    );
    // The problem clears once the streams recover.
    model.apply_update(
        ModelUpdate::Agents(StreamUpdate::Snapshot(String::new(), sample_agents())),
        fixed_clock().now_ms,
    );
    model.apply_update(
        ModelUpdate::Queues(StreamUpdate::Snapshot(String::new(), sample_queues())),
        fixed_clock().now_ms,
    );
    assert!(self::frame(&model, (80, 24), PLAIN).contains("healthy"));
}

#[test]
fn draws_an_empty_cluster() {
    let (mut model, now_ms) = (DashboardModel::default(), fixed_clock().now_ms);
    assert!(frame(&model, (80, 24), PLAIN).contains("loading"));
    model.apply_update(nodes_update(1, 5, 0), now_ms);
    model.apply_update(ModelUpdate::Config(Some(Box::default())), now_ms);
    model.apply_update(
        ModelUpdate::Agents(StreamUpdate::Snapshot(String::new(), Vec::new())),
        now_ms,
    );
    model.apply_update(
        ModelUpdate::Queues(StreamUpdate::Snapshot(String::new(), Vec::new())),
        now_ms,
    );
    assert_golden_frame("empty", &frame(&model, (80, 24), PLAIN));
}

#[test]
fn colour_does_not_change_the_text() {
    let model = model();
    let colour = Theme { colour: true };
    let [plain, coloured] =
        [PLAIN, colour].map(|theme| buffer(&model, &UiState::default(), (120, 40), theme));
    assert_eq!(buffer_to_text(&plain), buffer_to_text(&coloured));
    let is_plain = |buf: &Buffer| {
        let mut cells = buf.content.iter();
        cells.all(|cell| (cell.fg, cell.bg) == (Color::Reset, Color::Reset))
    };
    assert!(is_plain(&plain) && !is_plain(&coloured));
}

#[test]
#[ignore = "slow"]
fn slow_draws_at_any_size() {
    let model = model();
    // The width decides the columns.
    for width in [0, 1, 2, 9, 40, 79, 80, 250] {
        for height in [0, 1, 8, 59] {
            frame(&model, (width, height), PLAIN);
        }
    }

    // The height decides the lines of each table, at any width.
    for height in 0..60 {
        frame(&model, (40, height), PLAIN);
    }
}

#[test]
fn keys_select_sort_filter_and_open() {
    let (model, clock) = (model(), fixed_clock());
    let mut look = UiState::default();
    let press = |look: &mut UiState, keys: &[KeyCode]| {
        keys.iter()
            .all(|key| look.handle_key(KeyEvent::from(*key), &model, &clock))
    };
    let ids = |look: &UiState, list| -> Vec<String> {
        let (rows, _) = look.rows(&model, list, &clock);
        rows.into_iter().map(|row| row.id).collect()
    };
    // The queue furthest past its target comes first, and the empty queue last.
    let queues = ids(&look, TableKind::Queues);
    assert_eq!(queues, ["support", "support-vip", "sales", "billing"]);
    assert_eq!(ids(&look, TableKind::Agents)[..2], ["chloe", "eli"]);
    // Agents missing from their shift come before agents who are off shift.
    let agents = ids(&look, TableKind::Agents);
    assert_eq!(
        (agents[2].as_str(), &agents[7..]),
        ("ivo", &["goro".into(), "hana".into()][..])
    );
    let chats = ids(&look, TableKind::Chats);
    assert_eq!((chats.len(), chats[0].as_str()), (13, "support-1"));

    // The selection survives a change of order.
    press(&mut look, &[KeyCode::Down, KeyCode::Char('s')]);
    let (rows, chosen) = look.rows(&model, TableKind::Queues, &clock);
    assert_eq!((rows[chosen].id.as_str(), chosen), ("support-vip", 3));

    press(&mut look, &[KeyCode::Enter]);
    let (page, _) = look.page.unwrap();
    let details = look.overlay_text(page, &model, &clock);
    assert!(details.contains("queueId: support-vip"), "{details}");
    assert!(
        press(&mut look, &[KeyCode::Char('q')]),
        "it only closes the page"
    );
    assert_eq!(look.page, None);

    let typed = [
        KeyCode::Tab,
        KeyCode::Tab,
        KeyCode::Tab,
        KeyCode::Char('/'),
        KeyCode::Char('U'),
        KeyCode::Char('s'),
    ];
    press(&mut look, &typed);
    assert_eq!(ids(&look, TableKind::Agents), ["eli", "dana", "fern"]);
    press(&mut look, &[KeyCode::Esc]);
    assert_eq!(ids(&look, TableKind::Agents).len(), 9);
    assert!(!press(&mut look, &[KeyCode::Char('q')]));
}

#[test]
fn the_help_fits_a_small_screen() {
    let mut look = UiState::default();
    look.handle_key(KeyEvent::from(KeyCode::Char('?')), &model(), &fixed_clock());
    let frame = buffer_to_text(&buffer(&model(), &look, (80, 24), PLAIN));
    let help = look.overlay_text(Overlay::Help, &model(), &fixed_clock());
    for line in help.lines() {
        assert!(frame.contains(line), "'{line}' is cut: {frame}");
    }
}
