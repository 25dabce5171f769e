//! Measures the answer bot on banking77, a public set of questions to a bank.
//!
//! The files are in `banking_data` of <https://github.com/PolyAI-LDN/task-specific-datasets>.
//!
//! ```sh
//! BANKING77=$PWD/banking_data cargo test --lib answers::banking77_tests -- --ignored --nocapture
//! ```

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use meridian_core::model::SavedReply;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use super::bot::format_choice_id;
use super::tests::build_question;
use super::{ReplyContext, ReplyLibrary, compose_answer};

const PHRASINGS: usize = 10;
const SEEDS: u64 = 5;
const SHARE_MIN: f64 = 0.78;
const TIME_MAX: Duration = Duration::from_millis(5);
/// The fastest of these runs counts, so that other processes do not.
const TIMED_RUNS: usize = 3;

/// Reads the rows of a CSV file as pairs of a question and its answer's id.
fn read_questions(name: &str) -> Vec<(String, String)> {
    let directory = std::env::var("BANKING77").expect("BANKING77 names the directory");
    let text = std::fs::read_to_string(format!("{directory}/{name}")).unwrap();

    let mut rows = Vec::new();
    let mut row = String::new();
    for line in text.lines().skip(1) {
        row += line;
        if row.matches('"').count() % 2 == 1 {
            row.push('\n');
            continue;
        }

        let (question, id) = row.rsplit_once(',').unwrap();
        rows.push((question.replace('"', ""), id.to_owned()));
        row.clear();
    }
    rows
}

/// Draws the phrasings of each answer. The title is one of them, so it adds no knowledge.
fn draw_library(training: &[(String, String)], seed: u64) -> ReplyLibrary {
    let mut questions: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (question, id) in training {
        questions.entry(id).or_default().push(question.clone());
    }
    assert_eq!(questions.len(), 77);

    let mut random = StdRng::seed_from_u64(seed);
    let replies = questions.into_iter().map(|(id, mut phrasings)| {
        phrasings.shuffle(&mut random);
        phrasings.truncate(PHRASINGS);
        SavedReply {
            id: id.to_owned(),
            title: phrasings.remove(0),
            phrasings,
            public: true,
            ..Default::default()
        }
    });
    ReplyLibrary::new(replies.collect())
}

#[test]
#[ignore = "by hand: needs the questions; see the top of this file"]
fn the_right_answer_is_among_three() {
    let training = read_questions("train.csv");
    let questions = read_questions("test.csv");
    assert_eq!(questions.len(), 3_080);

    let context = ReplyContext::default();
    let mut times = Vec::new();
    let mut shares = Vec::new();
    for seed in 1..=SEEDS {
        let library = draw_library(&training, seed);
        let mut right = 0_u32;
        for (question, id) in &questions {
            let entries = [build_question(question)];
            let runs = (0..TIMED_RUNS).map(|_| {
                let start = Instant::now();
                let answer = compose_answer(&library, &context, &entries);
                (start.elapsed(), answer)
            });
            let (time, answer) = runs.min_by_key(|(time, _)| *time).unwrap();

            let wanted = format_choice_id(id);
            right += u32::from(answer.choices.iter().take(3).any(|c| c.id == wanted));
            times.push(time);
        }
        shares.push(f64::from(right) / questions.len() as f64);
    }

    times.sort();
    let share = shares.iter().sum::<f64>() / shares.len() as f64;
    let slowest = times[times.len() - 1];
    println!("among three: {share:.4}, by seed {shares:.4?}");
    println!("median {:?}, slowest {slowest:?}", times[times.len() / 2]);
    assert!(share >= SHARE_MIN);
    assert!(slowest < TIME_MAX);
}
