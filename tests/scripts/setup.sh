#!/usr/bin/env bash
# Installs what the build needs, and writes .cargo/config.toml. Safe to run again.
set -euo pipefail
. "$(dirname "$0")/common.sh"

main() {
  has_command cargo || {
    echo "setup: Rust is missing. Install rustup, which fetches the version in rust-toolchain.toml." >&2
    exit 1
  }
  install_compilers

  # The library is outside the target directory, so that `cargo clean` keeps it.
  local version prebuilt
  version="$(grep -A1 '^name = "librocksdb-sys"' "$ROOT/Cargo.lock" | sed -n 's/.*+\(.*\)"/\1/p')"
  prebuilt="$CACHE/rocksdb-$version"
  if try_install_from_conda "$prebuilt" "rocksdb=$version=*default"; then
    check_rustflags "$prebuilt/lib"
    write_cargo_config "$prebuilt/lib"
  else
    prepare_source_build
    write_cargo_config
  fi
}

# Installs make, a C++ compiler and libclang. Prints this system's command and exits if it cannot.
install_compilers() {
  local packages=""
  has_command make || packages+=" make"
  has_command c++ || packages+=" g++"
  has_libclang || packages+=" libclang-dev"
  # shellcheck disable=SC2086
  [ -z "$packages" ] || try_install_packages $packages && return

  echo "setup: the build needs make, a C++ compiler and libclang." >&2
  if has_command apt-get; then
    echo "As root, run: apt-get install$packages"
  elif has_command dnf; then
    echo "As root, run: dnf install make gcc-c++ clang-devel"
  elif has_command zypper; then
    echo "As root, run: zypper install make gcc-c++ clang-devel"
  elif has_command pacman; then
    echo "As root, run: pacman -S --needed make gcc clang"
  elif [ "$(uname)" = Darwin ]; then
    echo "Run: xcode-select --install"
  else
    echo "Install them. If libclang is in an unusual directory, set LIBCLANG_PATH."
  fi >&2
  exit 1
}

# RocksDB's bindings are generated with libclang. Debian packages its headers separately.
has_libclang() {
  if [ -n "${LIBCLANG_PATH:-}" ]; then
    true
  elif [ "$(uname)" = Darwin ]; then
    xcode-select --print-path &>/dev/null
  elif has_command apt-get; then
    compgen -G '/usr/lib/llvm-*/lib/libclang[.-][s0-9]*' >/dev/null &&
      compgen -G '/usr/lib/llvm-*/lib/clang/*/include/stddef.h' >/dev/null
  else
    compgen -G '/usr/lib*/libclang.so*' >/dev/null
  fi
}

# Exits if RUSTFLAGS would hide the prebuilt library. Cargo prefers it to the configured flags.
check_rustflags() { # LIBRARY_DIRECTORY
  [ -z "${RUSTFLAGS+set}" ] || [[ $RUSTFLAGS == *"$1"* ]] || [ -n "${ROCKSDB_COMPILE:-}" ] && return

  echo "setup: unset RUSTFLAGS, or add this to it: -C link-arg=-Wl,-rpath,$1" >&2
  exit 1
}

# Announces the slow build, and installs a faster compiler.
prepare_source_build() {
  compgen -G "$TARGET/debug/build/librocksdb-sys/*/out/librocksdb.a" >/dev/null && return

  echo "setup: RocksDB will be compiled once, which is slow. With micromamba or conda, it is downloaded." >&2
  install_clang
}

# Writes the settings that `make` and plain `cargo` share.
write_cargo_config() { # [LIBRARY_DIRECTORY]
  local config="$ROOT/.cargo/config.toml"
  local header='# Written by `make setup` for this machine. Remove this line to keep your own changes.'
  [ ! -e "$config" ] || grep -qxF "$header" "$config" || return 0

  # Cargo compiles the C libraries again if the compiler's path changes, so all clones use one copy.
  local wrapper="$ROOT/tests/scripts/rocksdb-c++" compiler="$CACHE/rocksdb-c++"
  mkdir -p "$ROOT/.cargo" "$CACHE"
  cmp -s "$wrapper" "$compiler" || install "$wrapper" "$compiler"

  {
    echo "$header"
    echo '[build]'
    echo 'rustc-workspace-wrapper = "tests/scripts/rustc-dev"'
    echo
    echo '[env]'
    echo "CXX = \"$compiler\""
    # This second source of randomness, beside the kernel's, doubles the cost of a short command.
    echo 'AWS_LC_SYS_NO_JITTER_ENTROPY = "1"'
    if [ $# = 1 ]; then
      echo "ROCKSDB_LIB_DIR = \"$1\""
      echo
      echo "[target.'cfg(unix)']"
      echo "rustflags = [\"-C\", \"link-arg=-Wl,-rpath,$1\"]"
    fi
  } >"$config.$$"
  # Another cargo may be reading the file.
  mv "$config.$$" "$config"
}

main
