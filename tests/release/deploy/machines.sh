#!/usr/bin/env bash
# Usage: machines.sh CLEAN DIR SCENARIO
# Boots four systemd machines and an operator workstation on an isolated network, each a copy of
# CLEAN. Then runs desk.sh on the workstation. run.sh starts this script in separate namespaces.
set -euo pipefail
clean="$1"
packages="$2"
scenario="$3"
dir="$packages/$scenario"

# Keep the machines' runtime files separate from the host's.
mount -t tmpfs tmpfs /run
# Use one cgroup hierarchy, with a child group for each machine.
mount -t cgroup2 cgroup2 /sys/fs/cgroup
branch="/sys/fs/cgroup/$(basename "$packages")-$scenario"
mkdir "$branch"
stop_machines() {
  # Keep the shell from reporting each killed job.
  disown -a
  echo 1 >"$branch/cgroup.kill"
  while grep -q 'populated 1' "$branch/cgroup.events"; do sleep 0.1; done
  find "$branch" -depth -type d -exec rmdir {} \;
}
trap stop_machines EXIT
ip link add lan type bridge
ip link set lan up
. tests/release/deploy/internet.sh
# A cluster that only routes must work without DNS or a public CA.
if [ "$scenario" = routing ]; then
  touch "$dir/trusted.pem"
else
  start_internet
fi

old="$packages/old"
if [ "$scenario" = last-release ]; then
  old="$packages/released"
  python3 -B -u tests/release/upgrade/in_regions.py "$INTERNET" \
    "$dir/desk/root/root/.config/meridian/deployments/production/certs/operator.pem" &
fi

machine() { # NAME ADDRESS OPTION...
  local at="$dir/$1"
  mkdir -p "$at"/{changes,work,root} "$branch/$1"
  mount -t overlay -o "lowerdir=$clean,upperdir=$at/changes,workdir=$at/work" overlay "$at/root"
  echo "$1" >"$at/root/etc/hostname"
  printf '[Match]\nName=host0\n[Network]\nAddress=%s/24\n' "$2" >"$at/root/etc/systemd/network/10-lan.network"
  echo "nameserver $INTERNET" >"$at/root/etc/resolv.conf"
  cat "$dir/trusted.pem" >>"$at/root/etc/ssl/certs/ca-certificates.crt"
  cp -r "$packages/libraries/." "$at/root/usr/local/lib"
  ldconfig -r "$at/root"
  ln -s /usr/lib/systemd/system/systemd-networkd.service "$at/root/etc/systemd/system/multi-user.target.wants/"
  echo "$BASHPID" >"$branch/$1/cgroup.procs"
  exec systemd-nspawn --quiet --register=no --keep-unit --resolv-conf=off --machine="$1" --directory="$at/root" --network-bridge=lan "${@:3}"
}
for n in 1 2 3 4; do
  machine "node$n" "10.0.0.$n" --boot </dev/null >"$dir/node$n.log" 2>&1 &
done
# The workstation only runs commands, so it does not need systemd.
(machine desk 10.0.0.100 --as-pid2 --pipe --bind-ro="$PWD:/meridian" --bind-ro="$old:/old" --bind-ro="$packages/new:/new" \
  bash /meridian/tests/release/deploy/desk.sh "$scenario" </dev/null)
