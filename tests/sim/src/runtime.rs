//! The deterministic runtime: one thread, a virtual clock and seeded randomness.

use std::panic;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Once, OnceLock};

use anyhow::bail;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

/// Maximum number of consecutive seeds per process. A process stops before the next multiple of
/// this number.
pub const SEEDS_PER_PROCESS: u64 = 20;

/// The first panic on any thread or task.
static FIRST_PANIC: OnceLock<String> = OnceLock::new();

/// Runs a simulation deterministically in a temporary directory.
///
/// A process may continue with higher seeds, within [`SEEDS_PER_PROCESS`], until one fails.
///
/// # Errors
/// The simulation's error, or any panic. A panic ends only its task and would otherwise go
/// unnoticed.
pub fn run_deterministic<T, F>(
    seed: u64,
    simulation: impl FnOnce(PathBuf) -> F + Send + 'static,
) -> anyhow::Result<T>
where
    T: Send + 'static,
    F: Future<Output = anyhow::Result<T>>,
{
    install_panic_hook();
    align_runtime_count(seed % SEEDS_PER_PROCESS)?;
    // This controls the order of hash maps and of futures that are ready together.
    let rng = StdRng::seed_from_u64(seed);
    match mad_turmoil::rand::try_rng() {
        Some(mut former) => *former = rng,
        None => mad_turmoil::rand::set_rng(rng),
    }
    // Hash maps are seeded once per thread, so each run needs a new thread.
    let outcome = std::thread::spawn(move || run_on_paused_runtime(simulation)).join();
    match (FIRST_PANIC.get(), outcome) {
        (None, Ok(lived)) => lived,
        (Some(panicked), _) => bail!("{panicked}"),
        (None, Err(_)) => bail!("the simulation thread ended without a result"),
    }
}

/// Starts dummy runtimes until `before` have run, because tokio's random choices also depend on
/// that count.
fn align_runtime_count(before: u64) -> anyhow::Result<()> {
    static RAN: AtomicU64 = AtomicU64::new(0);
    while RAN.fetch_add(1, Ordering::Relaxed) < before {
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        // Use a new thread, as a real run does.
        std::thread::scope(|scope| drop(scope.spawn(|| runtime.block_on(async {})).join()));
    }
    Ok(())
}

fn install_panic_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |panicked| {
            FIRST_PANIC.get_or_init(|| panicked.to_string().replace('\n', " "));
            previous_hook(panicked);
        }));
    });
}

fn run_on_paused_runtime<T, F>(simulation: impl FnOnce(PathBuf) -> F) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let memory = Path::new("/dev/shm");
    let name = format!("sim-{}-", std::process::id());
    let mut own = tempfile::Builder::new();
    // A name collision would consume more of the run's random numbers.
    own.prefix(&name);
    let dir = match memory.is_dir() {
        true => own.tempdir_in(memory)?,
        false => own.tempdir()?,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        // Nothing here waits for a socket.
        .enable_time()
        .start_paused(true)
        .build()?;
    let path = dir.path().to_owned();
    let outcome = runtime.block_on(async { simulation(path).await });
    // Do not wait for leftover tasks of the nodes.
    runtime.shutdown_background();
    outcome
}
