//! The `meridian` binary.

use std::process::ExitCode;

/// `meridian load` makes many small allocations, for which jemalloc uses less CPU.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    meridian_cli::main()
}
