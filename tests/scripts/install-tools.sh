#!/usr/bin/env bash
# Usage: install-tools.sh GROUP...
# Installs the tools of tests, lints and benchmarks. Each group is a function below. Pinned tools go
# into the machine's cache. Starts no services. Safe to run again.
set -euo pipefail
. "$(dirname "$0")/common.sh"

# Installs the system packages that the quick Rust tests use.
install_system() {
  [ "$(uname)" = Linux ] || {
    echo "setup: the tests need Linux. CONTRIBUTING.md names those that run elsewhere." >&2
    exit 1
  }

  local packages=()
  # The docs' commands.
  has_command curl || packages+=(curl)
  has_command openssl || packages+=(openssl)
  # A real SMTP server.
  /usr/bin/python3 -c 'import aiosmtpd' 2>/dev/null || packages+=(python3-aiosmtpd)
  # A terminal, and skewed clocks.
  has_command script || packages+=(bsdutils)
  has_faketime || packages+=(libfaketime)

  install_packages "${packages[@]}"
}

# cli/local-cluster/src/clock.rs searches the same directories.
has_faketime() {
  local directory
  for directory in /usr/lib/*-linux-gnu /usr/lib64 /usr/lib /usr/local/lib; do
    [ ! -e "$directory/faketime/libfaketimeMT.so.1" ] || return 0
  done
  return 1
}

# Installs the tools that give nodes networks of their own, and stop them.
install_namespaces() {
  local packages=()
  type -P kill >/dev/null || packages+=(procps)
  has_command unshare || packages+=(util-linux)
  has_command ip || packages+=(iproute2)
  has_command iptables || packages+=(iptables)

  install_packages "${packages[@]}"
}

# Installs nextest, which runs the Rust tests. It only starts them, so it needs no optimisation.
install_nextest() {
  has_command cargo-nextest || [ -x "$TOOLS/nextest/bin/cargo-nextest" ] && return
  try_install_from_conda "$TOOLS/nextest" cargo-nextest && return

  echo "setup: compiling nextest into $TOOLS/nextest. With micromamba or conda, it is downloaded."
  CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --locked --debug --root "$TOOLS/nextest" cargo-nextest
}

# Unpacks Prometheus 3 and promtool, for the tests of deploy/observe. Version 2 would hide faults,
# because it guesses what a node does not say.
install_prometheus() (
  local tools="$TOOLS/prometheus" suite=forky
  is_prometheus_3 "$tools/usr/bin/prometheus" && return
  if is_prometheus_3 prometheus && has_command promtool; then
    mkdir -p "$tools/usr/bin"
    ln -sf "$(command -v prometheus)" "$(command -v promtool)" "$tools/usr/bin"
    return
  fi
  # The package lists may be missing.
  [ -n "$(find_debian_mirror)" ] || { has_command apt-get && run_as_root apt-get update -qq; } || true
  [ -n "$(find_debian_mirror)" ] || {
    echo "setup: put prometheus and promtool of version 3 on the PATH" >&2
    exit 1
  }

  # Debian 12 and 13 have version 2. A private list of packages leaves the system's as it is.
  echo "setup: unpacking Prometheus from Debian $suite into $tools"
  download="$(mktemp -d)"
  trap 'rm -rf "$download"' EXIT
  cd "$download"
  mkdir -p lists/partial
  echo "deb [target=Packages signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
    "$(find_debian_mirror) $suite main" >sources.list
  local apt=(apt-get -qq -o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=-
    -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD" -o "APT::Sandbox::User=$(id -un)")
  "${apt[@]}" update
  "${apt[@]}" download prometheus promtool
  dpkg-deb --extract prometheus_*.deb unpacked
  dpkg-deb --extract promtool_*.deb unpacked

  # Move the complete directory, so that a partial installation is never visible.
  rm -rf "$tools" && mkdir -p "$TOOLS" && mv unpacked "$tools"
)

is_prometheus_3() { # PROGRAM
  [[ "$("$1" --version 2>/dev/null)" == "prometheus, version 3."* ]]
}

# Installs the pinned dependencies of cli/python and docs/guides/clients, and the OpenAPI validator.
install_clients() {
  local clients="$ROOT/docs/guides/clients" tools="$TOOLS/clients" validator=openapi-spec-validator==0.9.0
  local wanted receiver=(standardwebhooks==1.4.2 cloudevents==2.2.0)
  # The oldest protobuf that cli/python allows must load the generated code.
  local library=(grpcio==1.86.1 protobuf==7.35.1 googleapis-common-protos==1.76.1 grpcio-tools==1.86.1 hatchling==1.33.0)
  check_node
  has_command jq || install_packages jq
  install_venv
  wanted="$validator ${receiver[*]} ${library[*]} $(cat "$clients/typescript/package.json")"
  [ "$(cat "$tools/installed" 2>/dev/null)" = "$wanted" ] && return

  echo "setup: installing the clients' dependencies into $tools"
  rm -rf "$tools" && mkdir -p "$tools/typescript"
  python3 -m venv "$tools/python"
  "$tools/python/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: \
    "${library[@]}" "$validator" "${receiver[@]}"
  cp "$clients/typescript/package.json" "$tools/typescript"
  install_npm_packages "$tools/typescript"

  # Write the marker last, so that a partial installation does not count as complete.
  echo "$wanted" >"$tools/installed"
}

# Installs the packages of package-lock.json. They include buf, prettier and TypeScript.
install_pages() (
  cd "$ROOT"
  check_node
  cat package.json package-lock.json | cmp -s - node_modules/.installed && return

  echo "setup: installing the packages of package-lock.json into node_modules"
  npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel error >/dev/null
  cat package.json package-lock.json >node_modules/.installed
)

# Installs the pinned libraries of the websites in tests/pages/frameworks.
install_frameworks() {
  local wanted="$ROOT/tests/pages/frameworks/package.json" tools="$TOOLS/frameworks"
  check_node
  cmp -s "$wanted" "$tools/installed" && return

  echo "setup: installing the packages of tests/pages/frameworks into $tools"
  mkdir -p "$tools" && cp "$wanted" "$tools"
  install_npm_packages "$tools"
  cp "$wanted" "$tools/installed"
}

# Installs Chromium, unless it or Chrome is there.
install_browser() {
  has_browser && return

  if is_ubuntu; then
    try_install_packages chromium-browser || true
  else
    try_install_packages chromium chromium-sandbox || true
  fi
  has_browser && return

  echo "setup: install Chromium or Chrome, or set CHROME to the path of one." >&2
  if is_ubuntu; then
    echo "As root, run: snap install chromium"
  elif has_command apt-get; then
    echo "As root, run: apt-get install chromium chromium-sandbox"
  elif has_command dnf; then
    echo "As root, run: dnf install chromium"
  fi >&2
  exit 1
}

# Installs Chromium's build without windows, where Debian has it. It only makes the tests quicker.
install_headless_shell() {
  has_command chromium-headless-shell || is_ubuntu || try_install_packages chromium-headless-shell || true
}

has_browser() {
  bash "$ROOT/tests/scripts/find-browser.sh" >/dev/null
}

# Ubuntu ships its browsers as snaps, under other package names than Debian.
is_ubuntu() {
  grep -qsE '^ID(_LIKE)?=.*ubuntu' /etc/os-release
}

install_firefox() {
  has_command firefox-esr || has_command firefox && return

  if is_ubuntu; then install_packages firefox; else install_packages firefox-esr; fi
}

# Installs Safari's engine with its driver, a display for it, and a tool that pictures the display.
install_webkit() {
  local packages=()
  has_command WebKitWebDriver || packages+=(webkit2gtk-driver)
  has_command xvfb-run || packages+=(xvfb)
  has_command xauth || packages+=(xauth)
  has_command xwd || packages+=(x11-apps)
  has_command xwdtopnm || packages+=(netpbm)

  install_packages "${packages[@]}"
}

# Installs the reverse proxies of deploy/examples.
install_proxies() {
  local packages=()
  has_command haproxy || packages+=(haproxy)
  has_command nginx || packages+=(nginx)

  install_packages "${packages[@]}"
}

# Installs fonts for Arabic, Hebrew and Japanese. Systems without dpkg use their own.
install_fonts() {
  local packages=() fonts
  for fonts in fonts-noto-core fonts-noto-cjk; do
    ! has_command dpkg || dpkg -s "$fonts" &>/dev/null || packages+=("$fonts")
  done

  install_packages "${packages[@]}"
}

# Installs the tools that compress and animate the pictures in docs/images.
install_pictures() {
  has_command pngquant || install_packages pngquant
  install_from_pip pillow pillow==13.1.0
}

# Installs Apertium's server with English and Spanish.
install_apertium() {
  local packages=()
  has_command apertium-apy || packages+=(apertium-apy)
  [ -e /usr/share/apertium/modes/eng-spa.mode ] || packages+=(apertium-eng-spa)

  install_packages "${packages[@]}"
}

# Installs llama.cpp, and converts a multilingual embedding model for it.
install_embeddings() {
  local tools="$TOOLS/embeddings"
  install_from_conda llama 'llama.cpp=9222=cpu*'
  [ -e "$tools/model.gguf" ] && return

  install_venv
  echo "setup: converting an embedding model into $tools"
  python3 -m venv --clear "$tools"
  "$tools/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: \
    gguf==0.19.0 huggingface_hub==2.10.0 safetensors==0.8.0
  "$tools/bin/python" "$ROOT/tests/release/meaning/convert.py" "$tools/model.gguf"
}

# Installs pebble, an ACME CA for tests, and its DNS server.
install_pebble() {
  has_command pebble || install_packages pebble
}

# Installs Dovecot, and the fetcher and the proxy of docs/guides/mailbox.md.
install_mailbox() {
  local packages=() tools="$TOOLS/mailbox" requirements="$ROOT/deploy/examples/mailbox/requirements.txt"
  has_command imapfilter || packages+=(imapfilter)
  [ -x /usr/lib/dovecot/imap ] || packages+=(dovecot-imapd)
  [ -x /usr/lib/dovecot/lmtp ] || packages+=(dovecot-lmtpd)
  [ -x /usr/lib/dovecot/submission ] || packages+=(dovecot-submissiond)
  python3 -c 'import ensurepip, venv' 2>/dev/null || packages+=(python3-venv)
  install_packages "${packages[@]}"
  cmp -s "$requirements" "$tools/installed" && return

  echo "setup: installing the OAuth proxy into $tools"
  python3 -m venv --clear "$tools"
  "$tools/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: -r "$requirements" aiosmtpd==1.4.6
  cp "$requirements" "$tools/installed"
}

# Installs the mail server of docs/guides/email.md. Its test uses a configuration of its own.
install_postfix() {
  [ -x /usr/sbin/postfix ] || install_packages postfix
}

# Installs a real helpdesk. Its test uses a configuration and a database of its own, and no mail.
install_request_tracker() {
  [ -x /usr/sbin/rt-setup-database-5 ] ||
    install_packages request-tracker5 rt5-standalone rt5-db-sqlite
}

# Installs Python, which collects the licences for the package and the image.
install_python() {
  has_command python3 || install_packages python3
}

# Compiles cargo-fuzz, unless it is on the PATH. It only starts cargo, so it needs no optimisation.
install_fuzz() {
  has_command cargo-fuzz || [ -x "$TOOLS/fuzz/bin/cargo-fuzz" ] && return

  echo "setup: installing cargo-fuzz into $TOOLS/fuzz"
  cargo install --quiet --locked --debug --root "$TOOLS/fuzz" cargo-fuzz@0.13.2
}

# Installs the tools that build and run the container image.
install_podman() {
  has_command podman || install_packages podman runc
}

# Installs Docker's Compose, which also works with podman's socket.
install_compose() {
  try_install_from_conda "$TOOLS/compose" docker-compose=5.5.1 && return

  echo "setup: install micromamba or conda, or put docker-compose into $TOOLS/compose/bin and create $TOOLS/compose/installed" >&2
  exit 1
}

# Installs CycloneDX's validator, for the bill of materials.
install_cyclonedx() {
  install_from_pip cyclonedx 'cyclonedx-python-lib[json-validation]==11.14.0'
}

# Installs schemathesis, which generates requests from an OpenAPI schema.
install_schemathesis() {
  install_from_pip schemathesis schemathesis==4.32.5
}

# Installs the linter and formatter for Python.
install_ruff() {
  install_from_pip ruff ruff==0.17.9
}

# Installs the type checker for Python.
install_mypy() {
  install_from_pip mypy mypy==2.5.0
}

# Installs the linter for shell scripts.
install_shellcheck() {
  has_command shellcheck || install_packages shellcheck
}

install_from_pip() { # NAME PACKAGE...
  local tools="$TOOLS/$1" wanted="${*:2}"
  [ "$(cat "$tools/installed" 2>/dev/null)" = "$wanted" ] && return

  install_venv
  echo "setup: installing $wanted into $tools"
  python3 -m venv --clear "$tools"
  "$tools/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: "${@:2}"
  echo "$wanted" >"$tools/installed"
}

# Installs the tools that make and boot clean machines, and connect containers.
install_machines() {
  local packages=()
  has_command debootstrap || packages+=(debootstrap)
  has_command systemd-nspawn || packages+=(systemd-container)
  has_command dpkg-shlibdeps || packages+=(dpkg-dev)
  has_command runc || packages+=(runc)
  [ -x /usr/lib/podman/aardvark-dns ] || packages+=(netavark aardvark-dns)

  install_packages "${packages[@]}"
}

# Installs a Kubernetes API server with its controllers, its store and kubectl.
install_kubernetes() {
  has_command jq || install_packages jq
  has_command openssl || install_packages openssl
  install_from_conda kubernetes kubernetes=1.34.3
  install_from_conda etcd etcd=3.4.16
}

# Installs the tool that makes a bare Debian.
install_debootstrap() {
  has_command debootstrap || install_packages debootstrap
}

# Installs the compilers and the emulator for ARM.
install_arm() {
  local packages=()
  has_command aarch64-linux-gnu-g++ || packages+=(g++-aarch64-linux-gnu)
  has_command clang++ || packages+=(clang)
  has_command qemu-aarch64 || packages+=(qemu-user)

  install_packages "${packages[@]}"
}

# Installs the sources of this toolchain's standard library.
install_rust_src() {
  local release
  release="$(cd "$ROOT" && rustc --version | cut -d' ' -f2)"
  install_from_conda "rust-src-$release" "rust-src=$release"
}

# Installs what a kubelet needs to run pods.
install_kubelet() {
  local packages=()
  has_command containerd || packages+=(containerd)
  has_command runc || packages+=(runc)
  has_command ip || packages+=(iproute2)
  has_command iptables || packages+=(iptables)
  [ -x /usr/lib/cni/bridge ] || packages+=(containernetworking-plugins)

  install_packages "${packages[@]}"
  install_from_conda coredns coredns=1.8.4
}

# Installs the linter for the forge's workflows.
install_actionlint() {
  install_from_conda actionlint actionlint=1.7.12
}

install_from_conda() { # NAME PACKAGE
  try_install_from_conda "$TOOLS/$1" "$2" && return

  echo "setup: $2 comes from conda-forge. Install micromamba, mamba or conda." >&2
  exit 1
}

# Installs etcd, which the benchmarks compare against, and valgrind to count instructions.
install_benchmarks() {
  local packages=()
  has_command etcd || packages+=(etcd-server)
  has_command valgrind || packages+=(valgrind)

  install_packages "${packages[@]}"
}

# Installs SeaweedFS, a real S3 server.
install_seaweedfs() {
  try_install_from_conda "$TOOLS/seaweedfs" seaweedfs=4.18 && return

  echo "setup: install micromamba or conda, or put weed into $TOOLS/seaweedfs/bin and create $TOOLS/seaweedfs/installed" >&2
  exit 1
}

install_venv() {
  python3 -c 'import ensurepip, venv' 2>/dev/null || install_packages python3-venv
}

# Exits unless Node.js is as new as package.json requires. Debian's own is too old.
check_node() {
  local least found
  least="$(sed -n 's/.*"node": ">=\([0-9]*\)".*/\1/p' "$ROOT/package.json")"
  found="$(node --print 'parseInt(process.versions.node)' 2>/dev/null)" || found=0
  ((found >= least)) && has_command npm && return

  echo "setup: the tests need Node.js $least or newer, with npm. Install it, and put it on the PATH." >&2
  exit 1
}

install_npm_packages() { # DIRECTORY
  npm install --prefix "$1" --ignore-scripts --no-audit --no-fund --loglevel error >/dev/null
}

# Tests find the tools through this link in the target directory.
mkdir -p "$TOOLS" "$TARGET"
[ "$TARGET/tools" -ef "$TOOLS" ] || { rm -rf "$TARGET/tools" && ln -s "$TOOLS" "$TARGET/tools"; }

for group in "$@"; do
  "install_$group"
done
