//! Builds the async runtimes of a node's process.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

/// Idle time after which a thread for blocking work ends.
///
/// A stall adds threads, and each holds about 1 MiB of stack and allocator cache. The pool wakes
/// them in turn, so with tokio's 10 s a few calls per second would keep dozens alive forever.
const BLOCKING_THREAD_KEEP_ALIVE: Duration = Duration::from_millis(100);

/// Builds a runtime with a worker for each processor. Its threads are called `name`.
///
/// # Errors
///
/// Fails if the operating system refuses a resource, such as a file descriptor.
pub fn build_runtime(name: &str) -> io::Result<Runtime> {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    Builder::new_multi_thread()
        // Use at least two threads, so that a slow command does not stall the network.
        .worker_threads(processors.max(2))
        .thread_name(name)
        .thread_keep_alive(BLOCKING_THREAD_KEEP_ALIVE)
        .enable_all()
        .build()
}
