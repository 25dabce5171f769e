//! Whole frames, as they are kept in `testdata/top`: `REWRITE=1` writes them anew.

use std::path::Path;

use meridian_proto::livechat::v1 as api;
use ratatui::buffer::Buffer;
use ratatui::crossterm::event::{KeyCode, KeyEvent};
use ratatui::layout::Rect;
use ratatui::style::Color;

use super::draw::{Theme, draw};
use super::lists::List;
use super::look::{Look, Page};
use super::model::{Heard, Model, News, Part};
use super::nodes::Said;
use super::{speaks_unicode, text};
use crate::output::DisplayClock;

#[path = "../../../tests/support/golden.rs"]
mod golden;

const PLAIN: Theme = Theme {
    colour: false,
    unicode: true,
};
const ASCII: Theme = Theme {
    colour: false,
    unicode: false,
};
const ENDPOINT: &str = "https://eu.example:7001";

fn clock() -> DisplayClock {
    let now = "2026-12-17T14:30:05Z".parse::<jiff::Timestamp>().unwrap();
    DisplayClock {
        now_ms: now.as_millisecond(),
        zone: jiff::tz::TimeZone::UTC,
    }
}

fn agent(id: &str, region: &str, presence: api::Presence, load: u32) -> api::AgentState {
    api::AgentState {
        agent_id: id.to_owned(),
        name: id[..1].to_uppercase() + &id[1..],
        region_id: region.to_owned(),
        presence: presence.into(),
        on_shift: presence != api::Presence::Offline,
        load,
        capacity: 3,
        node_id: 1,
        shift_edge_ms: clock().now_ms + 5_400_000,
        ..Default::default()
    }
}

fn agents() -> Vec<api::AgentState> {
    use api::Presence::*;
    vec![
        agent("ana", "eu", Available, 1),
        agent("bruno", "eu", Available, 3),
        agent("chloe", "eu", Lost, 2),
        agent("dana", "us", Available, 0),
        agent("eli", "us", NotResponding, 0),
        agent("fern", "us", Break, 1),
        agent("goro", "ap", Offline, 0),
        agent("hana", "ap", Offline, 0),
        api::AgentState {
            on_shift: true,
            ..agent("ivo", "eu", Offline, 0)
        },
    ]
}

fn queues() -> Vec<api::QueueState> {
    let now_ms = clock().now_ms;
    let queue = |id: &str, waiting, waited_ms, service_level| api::QueueState {
        queue_id: id.to_owned(),
        open: true,
        waiting,
        oldest_arrival_ms: if waiting > 0 { now_ms - waited_ms } else { 0 },
        agents_ready: 2,
        active: 4,
        service_level,
        service_level_target: 90,
        ..Default::default()
    };
    vec![
        api::QueueState {
            open: false,
            next_opening_ms: now_ms + 63_000_000,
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

fn plan() -> api::Configuration {
    let region = |id: &str, zone: &str| api::Region {
        id: id.to_owned(),
        zone: zone.to_owned(),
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
            answer_target_ms: 120_000,
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// What three nodes answer whose log is so long, led by this one.
fn nodes(leader_id: u64, log: u64, stale_ms: u64) -> Heard {
    let regions = ["eu", "us", "ap"];
    let member = |node_id: u64| api::Member {
        node_id,
        region_id: regions[node_id as usize - 1].to_owned(),
        voter: true,
        leader: node_id == leader_id,
        matched_index: if node_id == 2 { log - 3 } else { log },
        ..Default::default()
    };
    let said = |node_id: u64| Said {
        endpoint: format!("https://{}.example:7001", regions[node_id as usize - 1]),
        status: Ok(api::ClusterStatusResponse {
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
    Heard::Nodes([1, 2, 3].map(said).into())
}

/// A cluster in the afternoon of Europe, as it was heard of at this time.
fn model_of(now_ms: i64) -> Model {
    let mut model = Model::default();
    model.hear(nodes(1, 48_113, 0), now_ms - 2_000);
    model.hear(nodes(1, 48_213, 0), now_ms);
    model.hear(Heard::Plan(Some(Box::new(plan()))), now_ms);
    let from = || ENDPOINT.to_owned();
    model.hear(Heard::Agents(News::All(from(), agents())), now_ms);
    model.hear(Heard::Queues(News::All(from(), queues())), now_ms);
    model.hear(Heard::Waiting(chats(), false), now_ms);
    model
}

fn chats() -> Vec<api::Chat> {
    let chat = |queue: &str, position: u32, region: &str, waited_ms| api::Chat {
        chat_id: format!("{queue}-{position}"),
        queue_id: queue.to_owned(),
        phase: api::ChatPhase::Waiting.into(),
        languages: vec!["de".to_owned()],
        region_id: region.to_owned(),
        position,
        arrived_ms: clock().now_ms - waited_ms,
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

fn model() -> Model {
    model_of(clock().now_ms)
}

fn buffer(model: &Model, look: &Look, (width, height): (u16, u16), theme: Theme) -> Buffer {
    let mut buf = Buffer::empty(Rect::new(0, 0, width, height));
    draw(&mut buf, model, look, theme, &clock());
    buf
}

fn frame(model: &Model, size: (u16, u16), theme: Theme) -> String {
    text(&buffer(model, &Look::default(), size, theme))
}

/// Holds a frame against the one that is kept, or keeps it.
fn kept(name: &str, frame: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/top");
    golden::hold(&Path::new(folder).join(format!("{name}.txt")), frame);
}

#[test]
fn a_small_screen_has_all_that_matters() {
    kept("80x24", &frame(&model(), (80, 24), PLAIN));
}

#[test]
fn a_large_screen_has_the_map_and_so_has_the_documentation() {
    let frame = frame(&model(), (120, 40), PLAIN);
    kept("120x40", &frame);
    let block = format!("```\n{frame}```\n");
    meridian_cluster::hold_page("observability.md", "top", &block);
}

#[test]
fn a_terminal_of_ascii_gets_nothing_else() {
    let frame = frame(&model(), (120, 40), ASCII);
    assert!(frame.is_ascii(), "{frame}");
    kept("120x40-ascii", &frame);
}

#[test]
fn without_a_leader_it_goes_on_and_tells_how_old_it_is() {
    let mut model = model_of(clock().now_ms - 12_000);
    model.hear(nodes(0, 48_213, 12_000), clock().now_ms);
    let frame = frame(&model, (80, 24), PLAIN);
    assert!(
        frame.contains("NO LEADER") && frame.contains("12s old"),
        "{frame}"
    );
    assert!(frame.contains("support-vip"), "{frame}");
    kept("no-leader", &frame);
}

#[test]
fn what_falls_silent_is_told_once_with_its_reason() {
    let mut model = model();
    for part in [Part::Agents, Part::Queues] {
        let why = "cannot reach the cluster: no endpoint answered".to_owned();
        model.hear(Heard::Failed(part, why), clock().now_ms - 30_000);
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
    // It is as it was once it is heard of again.
    model.hear(
        Heard::Agents(News::All(String::new(), agents())),
        clock().now_ms,
    );
    model.hear(
        Heard::Queues(News::All(String::new(), queues())),
        clock().now_ms,
    );
    assert!(self::frame(&model, (80, 24), PLAIN).contains("healthy"));
}

#[test]
fn an_empty_cluster_is_no_fault() {
    let (mut model, now_ms) = (Model::default(), clock().now_ms);
    assert!(frame(&model, (80, 24), PLAIN).contains("asking"));
    model.hear(nodes(1, 5, 0), now_ms);
    model.hear(Heard::Plan(Some(Box::default())), now_ms);
    model.hear(Heard::Agents(News::All(String::new(), Vec::new())), now_ms);
    model.hear(Heard::Queues(News::All(String::new(), Vec::new())), now_ms);
    kept("empty", &frame(&model, (80, 24), PLAIN));
}

#[test]
fn colours_add_nothing_that_words_do_not_say() {
    let model = model();
    let colour = Theme {
        colour: true,
        ..PLAIN
    };
    let [plain, coloured] =
        [PLAIN, colour].map(|theme| buffer(&model, &Look::default(), (120, 40), theme));
    assert_eq!(text(&plain), text(&coloured));
    let is_plain = |buf: &Buffer| {
        let mut cells = buf.content.iter();
        cells.all(|cell| (cell.fg, cell.bg) == (Color::Reset, Color::Reset))
    };
    assert!(is_plain(&plain) && !is_plain(&coloured));
}

#[test]
fn it_can_be_drawn_at_any_size() {
    let model = model();
    for width in [0, 1, 2, 9, 40, 59, 60, 61, 79, 80, 109, 110, 111, 250] {
        for height in 0..60 {
            frame(&model, (width, height), PLAIN);
        }
    }
}

#[test]
fn keys_choose_order_filter_and_open() {
    let (model, clock) = (model(), clock());
    let mut look = Look::default();
    let press = |look: &mut Look, keys: &[KeyCode]| {
        keys.iter()
            .all(|key| look.key(KeyEvent::from(*key), &model, &clock))
    };
    let ids = |look: &Look, list| -> Vec<String> {
        let (rows, _) = look.rows(&model, list, &clock);
        rows.into_iter().map(|row| row.id).collect()
    };
    // By need: the one most over its target first, and what waits for nobody last.
    let queues = ids(&look, List::Queues);
    assert_eq!(queues, ["support", "support-vip", "sales", "billing"]);
    assert_eq!(ids(&look, List::Agents)[..2], ["chloe", "eli"]);
    // Agents who are missing from their shift come before those who are free to sleep.
    let agents = ids(&look, List::Agents);
    assert_eq!(
        (agents[2].as_str(), &agents[7..]),
        ("ivo", &["goro".into(), "hana".into()][..])
    );
    let chats = ids(&look, List::Chats);
    assert_eq!((chats.len(), chats[0].as_str()), (13, "support-1"));

    // What is chosen stays so when the order changes.
    press(&mut look, &[KeyCode::Down, KeyCode::Char('s')]);
    let (rows, chosen) = look.rows(&model, List::Queues, &clock);
    assert_eq!((rows[chosen].id.as_str(), chosen), ("support-vip", 3));

    press(&mut look, &[KeyCode::Enter]);
    let (page, _) = look.page.unwrap();
    let details = look.text(page, &model, &clock);
    assert!(details.contains("queue_id: support-vip"), "{details}");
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
    assert_eq!(ids(&look, List::Agents), ["eli", "dana", "fern"]);
    press(&mut look, &[KeyCode::Esc]);
    assert_eq!(ids(&look, List::Agents).len(), 9);
    assert!(!press(&mut look, &[KeyCode::Char('q')]));
}

#[test]
fn the_help_fits_a_small_screen() {
    let mut look = Look::default();
    look.key(KeyEvent::from(KeyCode::Char('?')), &model(), &clock());
    let frame = text(&buffer(&model(), &look, (80, 24), PLAIN));
    let help = look.text(Page::Help, &model(), &clock());
    for line in help.lines() {
        assert!(frame.contains(line), "'{line}' is cut: {frame}");
    }
}

#[test]
fn the_locale_tells_whether_more_than_ascii_is_shown() {
    let speaks = |given: &'static [(&str, &str)]| {
        speaks_unicode(|name| {
            let found = given.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        })
    };
    assert!(speaks(&[("LANG", "de_DE.UTF-8")]));
    assert!(speaks(&[
        ("LC_ALL", ""),
        ("LC_CTYPE", "C.utf8"),
        ("LANG", "C")
    ]));
    assert!(!speaks(&[("LC_ALL", "POSIX"), ("LANG", "en_US.UTF-8")]));
    assert!(!speaks(&[]));
}
