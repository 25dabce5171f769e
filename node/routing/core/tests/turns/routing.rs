//! Lets the judge try random organisations. `make judge` plays many, and prints a table.

#![allow(clippy::disallowed_methods)] // The tests read files and variables; the core reads none.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::Mutex;

use rand::SeedableRng as _;
use rand::seq::IndexedRandom as _;
use rand_chacha::ChaCha8Rng;

use crate::judge::verdict::{Breach, RunVerdict};
use crate::known::{EXCEPTIONS, KNOWN_BREACHES, is_exception, is_known, name_script};
use crate::organisation::Feature;
use crate::shrink::shrink_to_script;
use crate::table;
use crate::trial::RoutingTrial;
use crate::week::{EXTRA_SHIFT_ENTERED, Temper, play_week};

const PINNED_SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/judge");
/// The breaches of one kind that are shrunk in search of a script of this length.
const ATTEMPTS_MAX: usize = 4;
const SCRIPT_LINES_ENOUGH: usize = 55;

/// A batch proves nothing about a situation that it has not met.
const SITUATIONS: [&str; 22] = [
    "Next gave nothing",
    "a desk asked for a hand-over",
    "a desk reconnected",
    "a manager changed a person",
    "a manager changed the hours",
    "a silent owner was replaced",
    "a supervisor moved a chat",
    "a visitor came back to the page",
    "a visitor waited for minutes",
    "a visitor was handed over",
    "after a transfer to a colleague",
    "after a transfer to a queue",
    "after a transfer to a skill",
    "after a transfer to an office",
    "after a warm transfer to a queue",
    "an agent walked away",
    "an agent was paused",
    "an office was isolated",
    "chose HandOver on the sheet",
    "Snooze reached a person",
    "the cluster stopped in mid-chat",
    "went home with a chat",
];

/// The verdict on one organisation's week.
pub struct Run {
    pub seed: u64,
    pub customers: usize,
    pub extra_shifts: usize,
    pub verdict: RunVerdict,
}

#[test]
#[ignore = "slow"]
fn slow_random_organisations_have_only_known_breaches() {
    let runs = play_batch(1..13, Temper::Ordinary);

    assert_situations_occurred(&runs);
    assert_only(&runs, Temper::Ordinary, is_known);
}

#[test]
#[ignore = "slow"]
fn slow_required_skills_reach_only_their_holders() {
    assert_regulated(1..3);
}

#[test]
#[ignore = "slow"]
fn slow_extra_shifts_bring_no_new_breach() {
    assert_short_staffed(1..3);
}

#[test]
#[ignore = "make test-variants"]
fn variant_calm_organisations_have_no_breach() {
    assert_calm(1..5);
}

#[test]
fn each_known_breach_is_pinned_by_its_script() {
    let kinds = KNOWN_BREACHES
        .iter()
        .chain(EXCEPTIONS.iter().map(|(kind, _)| kind));
    let mut names = BTreeSet::new();
    for kind in kinds {
        let name = name_script(kind);
        let script = fs::read_to_string(Path::new(PINNED_SCRIPTS).join(&name)).expect(&name);

        let breaches = RoutingTrial::from_script(&script).judge.verdict.breaches;
        let is_shown = breaches.iter().any(|breach| breach.kind == *kind);
        assert!(
            is_shown,
            "{name} no longer shows its breach, so delete it in known.rs: {kind}"
        );
        names.insert(name);
    }

    let files = fs::read_dir(PINNED_SCRIPTS).expect("the scripts");
    let files = files.map(|file| {
        file.expect("a file")
            .file_name()
            .into_string()
            .expect("a name")
    });
    assert_eq!(
        BTreeSet::from_iter(files),
        names,
        "each script needs a kind in known.rs"
    );
}

#[test]
fn a_shrunken_script_is_short_and_keeps_its_breach() {
    let office = play_week(1, Temper::Ordinary);
    let breach = office
        .trial
        .judge
        .verdict
        .breaches
        .first()
        .expect("the seed has a breach; choose another");

    let script = shrink_to_script(&office.trial.script, breach);

    let lines = script.lines().filter(|line| line.starts_with("> ")).count();
    assert!(lines < 50 && office.trial.script.len() > 1_000, "{script}");
    let again = RoutingTrial::from_script(&script).judge.verdict.breaches;
    assert!(
        again.iter().any(|other| other.kind == breach.kind),
        "{script}"
    );
}

/// Plays the seeds `JUDGE_SEEDS=FIRST..END`, and writes the table and scripts to `JUDGE_OUT`.
#[test]
#[ignore = "by hand: make judge"]
fn manual_judge_many_organisations() {
    let read = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let seeds = read("JUDGE_SEEDS").expect("`make judge` sets JUDGE_SEEDS");
    let seeds = seeds
        .split_once("..")
        .and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    let seeds: Range<u64> = seeds.expect("give the seeds as FIRST..END, such as 0..1000");
    let out = read("JUDGE_OUT").expect("`make judge` sets JUDGE_OUT");
    let out = Path::new(&out);
    let before = read("JUDGE_BEFORE").map(|path| fs::read_to_string(&path).expect(&path));

    if read("JUDGE_CALM").is_some() {
        return assert_calm(seeds);
    }
    if read("JUDGE_REGULATED").is_some() {
        return assert_regulated(seeds);
    }
    if read("JUDGE_EXTRA_SHIFTS").is_some() {
        return assert_short_staffed(seeds);
    }
    let runs = play_batch(seeds, Temper::Ordinary);
    let table = table::format_report(&runs, before.as_deref());
    println!("{table}");

    write_file(&out.join("table.md"), &table);
    write_file(&out.join("rates.tsv"), &table::format_rates_by_seed(&runs));
    write_new_kinds(&runs, out);
    let size = read("JUDGE_SAMPLE").map_or(0, |size| size.parse().expect("DRAW is a number"));
    write_sample(&runs, size, out);

    assert_situations_occurred(&runs);
    let has_new = list_breaches(&runs).any(|(_, breach)| !is_known(&breach.kind));
    assert!(
        !has_new,
        "there are new kinds of breach; read {}/new",
        out.display()
    );
}

fn play_batch(seeds: Range<u64>, temper: Temper) -> Vec<Run> {
    map_in_parallel(Vec::from_iter(seeds), |seed| {
        let office = play_week(seed, temper);
        let now = office.now();
        let mut verdict = office.trial.judge.finish(now);

        let entered = office.ledger.counts.get(EXTRA_SHIFT_ENTERED);
        let extra_shifts = entered.copied().unwrap_or_default();
        verdict.situations.extend(office.ledger.counts.into_keys());
        let features = office.organisation.features.iter();
        verdict
            .situations
            .extend(features.map(|feature| format!("{feature:?}")));
        Run {
            seed,
            customers: office.customers.len(),
            extra_shifts,
            verdict,
        }
    })
}

/// Maps items on all processors, and keeps their order.
pub fn map_in_parallel<T: Send, R: Send>(items: Vec<T>, map: impl Fn(T) -> R + Sync) -> Vec<R> {
    let pending = Mutex::new(items.into_iter().enumerate());
    let results = Mutex::new(Vec::new());
    let take = || pending.lock().expect("no holder panics").next();

    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some((number, item)) = take() {
                    let result = map(item);
                    results
                        .lock()
                        .expect("no holder panics")
                        .push((number, result));
                }
            });
        }
    });

    let mut results = results.into_inner().expect("no holder panics");
    results.sort_by_key(|(number, _)| *number);
    results.into_iter().map(|(_, result)| result).collect()
}

pub fn list_breaches(runs: &[Run]) -> impl Iterator<Item = (u64, &Breach)> {
    runs.iter()
        .flat_map(|run| run.verdict.breaches.iter().map(|breach| (run.seed, breach)))
}

/// Shrinks the first of some breaches, and further ones while the script is long. It plays their
/// seeds again, because a batch keeps no scripts.
fn shrink_earliest(breaches: &[(u64, &Breach)], temper: Temper) -> String {
    let mut scripts = Vec::new();
    for (seed, breach) in breaches.iter().take(ATTEMPTS_MAX) {
        let script = shrink_to_script(&play_week(*seed, temper).trial.script, breach);
        if script.lines().count() <= SCRIPT_LINES_ENOUGH {
            return script;
        }
        scripts.push(script);
    }
    scripts
        .into_iter()
        .min_by_key(String::len)
        .expect("a breach")
}

/// Writes a shrunken script for each kind of breach that has none yet.
fn write_new_kinds(runs: &[Run], out: &Path) {
    let mut new =
        Vec::from_iter(list_breaches(runs).filter(|(_, breach)| !is_pinned(&breach.kind)));
    new.sort_by_key(|(_, breach)| (&breach.kind, breach.at));

    map_in_parallel(
        new.chunk_by(|(_, a), (_, b)| a.kind == b.kind).collect(),
        |same| {
            let name = format!("new/{}", name_script(&same[0].1.kind));
            write_file(&out.join(name), &shrink_earliest(same, Temper::Ordinary));
        },
    );
}

fn is_pinned(kind: &str) -> bool {
    Path::new(PINNED_SCRIPTS).join(name_script(kind)).exists()
}

fn write_sample(runs: &[Run], size: usize, out: &Path) {
    let all = Vec::from_iter(list_breaches(runs).filter(|(_, breach)| !is_exception(&breach.kind)));
    let sample = all.sample(&mut ChaCha8Rng::seed_from_u64(runs[0].seed), size);

    map_in_parallel(sample.collect(), |drawn| {
        let name = format!("sample/{}_{}.txt", drawn.0, drawn.1.chat);
        write_file(
            &out.join(name),
            &shrink_earliest(&[*drawn], Temper::Ordinary),
        );
    });
}

fn write_file(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().expect("a folder")).expect("a writable folder");
    fs::write(path, text).expect("a writable file");
}

fn assert_situations_occurred(runs: &[Run]) {
    let features = Feature::ALL.map(|feature| format!("{feature:?}"));
    let wanted = SITUATIONS
        .into_iter()
        .chain(features.iter().map(String::as_str));

    let missing = wanted.filter(|situation| {
        !runs
            .iter()
            .any(|run| run.verdict.situations.contains(*situation))
    });
    assert_eq!(
        Vec::from_iter(missing),
        [""; 0],
        "these never occurred, so play more seeds"
    );
}

/// Fails with a shrunken script if a breach is not of an allowed kind.
fn assert_only(runs: &[Run], temper: Temper, is_allowed: fn(&str) -> bool) {
    let found = Vec::from_iter(list_breaches(runs).filter(|(_, breach)| !is_allowed(&breach.kind)));
    let kinds = BTreeSet::from_iter(found.iter().map(|(_, breach)| &breach.kind));

    for (seed, breach) in &found {
        println!("seed {seed}: {} {}", breach.kind, breach.account);
    }
    if let Some((seed, _)) = found.first() {
        let script = shrink_earliest(&found[..1], temper);
        panic!(
            "{} breaches are new: {kinds:#?}\nSeed {seed} shrinks to:\n{script}",
            found.len()
        );
    }
}

fn assert_regulated(seeds: Range<u64>) {
    let runs = play_batch(seeds, Temper::Regulated);

    for situation in [
        "a required skill reached a person",
        "an agent tried to take a chat",
    ] {
        let has_occurred = |run: &Run| run.verdict.situations.contains(situation);
        assert!(runs.iter().any(has_occurred), "never saw: {situation}");
    }
    assert_only(&runs, Temper::Regulated, is_known);
    let customers: usize = runs.iter().map(|run| run.customers).sum();
    println!(
        "{} organisations with required skills and {customers} customers have no new kind of breach",
        runs.len()
    );
}

fn assert_short_staffed(seeds: Range<u64>) {
    let runs = play_batch(seeds, Temper::ShortStaffed);

    let shifts: usize = runs.iter().map(|run| run.extra_shifts).sum();
    let customers: usize = runs.iter().map(|run| run.customers).sum();
    println!(
        "{} organisations had {shifts} extra shifts and {customers} customers",
        runs.len()
    );
    assert!(shifts > 0, "never saw: {EXTRA_SHIFT_ENTERED}");
    assert_only(&runs, Temper::ShortStaffed, is_known);
}

fn assert_calm(seeds: Range<u64>) {
    let runs = play_batch(seeds, Temper::Calm);

    assert_only(&runs, Temper::Calm, |_| false);
    let customers: usize = runs.iter().map(|run| run.customers).sum();
    println!(
        "{} calm organisations with {customers} customers have no breach",
        runs.len()
    );
}
