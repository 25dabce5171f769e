#!/usr/bin/env bash
# Prints and installs the missing build dependencies on Debian or Ubuntu. Safe to run again.
set -euo pipefail

need=()
command -v c++ >/dev/null || need+=(g++)
command -v make >/dev/null || need+=(make)
# RocksDB's bindings are generated with libclang and clang's own headers, which are two packages.
{ compgen -G '/usr/lib/llvm-*/lib/libclang*.so*' || true; } | grep -v cpp >/dev/null \
  && compgen -G '/usr/lib/llvm-*/lib/clang/*/include/stddef.h' >/dev/null \
  || need+=(libclang-dev)
# clang compiles RocksDB faster (see deploy/faster).
command -v clang++ >/dev/null || need+=(clang)

# buf needs npm, and the example clients need npm and pip. Tests use curl and jq.
command -v npm >/dev/null || need+=(npm)
command -v curl >/dev/null || need+=(curl)
command -v jq >/dev/null || need+=(jq)
python3 -c 'import ensurepip, venv' 2>/dev/null || need+=(python3-venv)

# Tests deliver email to a real SMTP server.
/usr/bin/python3 -c 'import aiosmtpd' 2>/dev/null || need+=(python3-aiosmtpd)

# Tests with real processes use network namespaces and skewed clocks.
command -v unshare >/dev/null || need+=(util-linux)
command -v ip >/dev/null || [ -x /usr/sbin/ip ] || need+=(iproute2)
command -v iptables >/dev/null || [ -x /usr/sbin/iptables ] || need+=(iptables)
compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' >/dev/null || need+=(libfaketime)

bash "$(dirname "$0")/install.sh" "${need[@]}"

command -v cargo >/dev/null || {
  echo "setup: no Rust toolchain found; install the version named in rust-toolchain.toml first" >&2
  exit 1
}
