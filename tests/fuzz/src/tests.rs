//! Runs every target on the saved corpus, which has the inputs of past bugs, and on random
//! mutations of it. Both take seconds, and need only a stable compiler.

use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::{TARGETS, find_target};

/// Limits on the number of mutated inputs per target and the time spent on them.
const MUTATIONS_MAX: usize = 20_000;
const MUTATION_TIME: Duration = Duration::from_secs(2);
/// An input that takes this long counts as a hang, even on a busy machine.
const HANG_TIMEOUT: Duration = Duration::from_secs(60);
const BYTES_MAX: usize = 4_096;

fn saved(target: &str) -> Vec<Vec<u8>> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("corpus")
        .join(target);
    let mut paths: Vec<_> = std::fs::read_dir(&dir)
        .unwrap_or_else(|e| panic!("{}: {e}", dir.display()))
        .map(|file| file.expect("a file").path())
        .collect();
    paths.sort();
    let read = |path| std::fs::read(path).expect("a file that can be read");
    paths.into_iter().map(read).collect()
}

/// Returns a mutated corpus input or random bytes.
fn mutate_input(rng: &mut ChaCha8Rng, saved: &[Vec<u8>]) -> Vec<u8> {
    let any = |rng: &mut ChaCha8Rng, most: usize| {
        let length = rng.random_range(0..=most);
        (0..length).map(|_| rng.random()).collect::<Vec<u8>>()
    };
    if saved.is_empty() || rng.random_ratio(1, 8) {
        return any(rng, 512);
    }
    let mut bytes = saved[rng.random_range(0..saved.len())].clone();
    for _ in 0..rng.random_range(1..=4) {
        let at = rng.random_range(0..=bytes.len());
        let to = rng.random_range(at..=bytes.len().min(at + 16));
        let other = &saved[rng.random_range(0..saved.len())];
        match rng.random_range(0..5) {
            0 if at < bytes.len() => bytes[at] ^= 1 << rng.random_range(0..8),
            1 if at < bytes.len() => {
                bytes[at] = *[0, 1, 0x7f, 0x80, 0xff]
                    .get(rng.random_range(0..5))
                    .unwrap_or(&0)
            }
            2 => drop(bytes.drain(at..to)),
            3 => {
                let from = rng.random_range(0..=other.len());
                let part = &other[from..other.len().min(from + 32)];
                drop(bytes.splice(at..to, part.iter().copied()));
            }
            _ => drop(bytes.splice(at..to, any(rng, 8))),
        }
    }
    bytes.truncate(BYTES_MAX);
    bytes
}

/// Runs one target on a separate thread to detect hangs. Saves the input that fails.
fn hold(name: &'static str, mutations_max: usize) {
    let run = find_target(name).expect("a target of that name");
    let seed: u64 = rand::random();
    let (give, given) = sync_channel::<Vec<u8>>(0);
    let (done, finished) = sync_channel::<()>(0);
    let worker = std::thread::spawn(move || {
        for input in given {
            run(&input);
            if done.send(()).is_err() {
                break;
            }
        }
    });
    let saved = saved(name);
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let began = Instant::now();
    let mut count = 0;
    let mut inputs = saved.clone().into_iter();
    loop {
        let input = match inputs.next() {
            Some(input) => input,
            None if count < mutations_max && began.elapsed() < MUTATION_TIME => {
                count += 1;
                mutate_input(&mut rng, &saved)
            }
            None => break,
        };
        let sent = give.send(input.clone()).is_ok();
        let how = match sent.then(|| finished.recv_timeout(HANG_TIMEOUT)) {
            Some(Ok(())) => continue,
            Some(Err(RecvTimeoutError::Timeout)) => "hung",
            Some(Err(RecvTimeoutError::Disconnected)) | None => "panicked",
        };
        let path = std::env::temp_dir().join(format!("meridian-fuzz-{name}-{seed:016x}"));
        std::fs::write(&path, &input).expect("a place to keep it");
        panic!("{name} {how} on the input saved as {}", path.display());
    }
    drop(give);
    worker.join().expect("nothing broke");
}

macro_rules! targets {
    ($($name:ident)*) => {
        #[test]
        #[ignore = "slow"]
        fn slow_every_target_takes_its_corpus() {
            $(hold(stringify!($name), 0);)*
        }

        mod variant_mutations {
            $(#[test]
            #[ignore = "make test-variants"]
            fn $name() {
                super::hold(stringify!($name), super::MUTATIONS_MAX);
            })*
        }

        /// Every target has a test here, and a corpus by which `make fuzz` finds it.
        #[test]
        fn none_is_forgotten() {
            let names = [$(stringify!($name)),*];
            assert_eq!(TARGETS.map(|(name, _)| name), names);
            for name in names {
                assert!(!saved(name).is_empty(), "{name} has no corpus");
            }
        }
    };
}

targets!(
    address api apply archive cards certificate command config cursor directory email files frames handed
    ical json language log markdown pages plan prose raft shown sign_on snapshot state tokens trace
    transfer whatsapp words
);
