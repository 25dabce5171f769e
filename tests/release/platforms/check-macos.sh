#!/usr/bin/env bash
# Type-checks meridian and meridian-node for macOS, on Linux. Nothing is linked or run.
# The C and C++ libraries need Apple's headers, so they are not compiled, and jemalloc is left out.
set -euo pipefail
. "$(dirname "$0")/../../scripts/common.sh"
cd "$ROOT"

sysroot="$(bash tests/release/platforms/rust-std.sh aarch64-apple-darwin check)"

export RUSTFLAGS="--sysroot=$sysroot"
export {CC,CXX,AR}_aarch64_apple_darwin="$ROOT/tests/release/platforms/no-compiler"
# These keep the build scripts from looking for Xcode and its headers.
export SDKROOT="$sysroot" MACOSX_DEPLOYMENT_TARGET=11.0 BINDGEN_EXTRA_CLANG_ARGS=-ffreestanding
# The build script of RocksDB compiles nothing if it is given a directory.
export ROCKSDB_LIB_DIR="$sysroot"

CARGO_INCREMENTAL=0 cargo check --locked --target aarch64-apple-darwin --target-dir "$TARGET/macos" \
  -p meridian-node -p meridian-cli --no-default-features --features meridian-node/rocks
