#!/usr/bin/env bash
# Builds an unoptimised meridian-node for ARM, in arm/aarch64-unknown-linux-gnu/debug of the target
# directory. The first run also compiles RocksDB.
set -euo pipefail
. "$(dirname "$0")/../../scripts/common.sh"
cd "$ROOT"

sysroot="$(bash tests/release/platforms/rust-std.sh aarch64-unknown-linux-gnu build)"

# These replace the prebuilt RocksDB and its library path, which are for this machine.
export ROCKSDB_COMPILE=1 RUSTFLAGS="--sysroot=$sysroot"
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
# The wrapper runs clang, which compiles for any processor.
export CXX_aarch64_unknown_linux_gnu="$ROOT/tests/scripts/rocksdb-c++"

CARGO_INCREMENTAL=0 cargo build --locked --target aarch64-unknown-linux-gnu --target-dir "$TARGET/arm" \
  --config profile.dev.package.librocksdb-sys.opt-level=0 -p meridian-node --bin meridian-node \
  --no-default-features --features rocks
