#!/usr/bin/env bash
# Usage: containers.sh DIR
# Builds the image and runs the Compose commands from docs/operate/deployment.md, with podman instead of
# docker. Stores everything in DIR. run.sh starts this script in separate namespaces.
set -euo pipefail
dir="$1"
docs="$PWD/docs"
. tests/release/deploy/pages.sh

mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /dev/shm
ip link set lo up
export CONTAINERS_CONF="$dir/containers.conf" CONTAINERS_STORAGE_CONF="$dir/storage.conf"
# A container's open file limit cannot exceed that of its parent.
cat >"$CONTAINERS_CONF" <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
[engine]
runtime = "runc"
[network]
network_backend = "netavark"
network_config_dir = "$dir/networks"
END
printf '[storage]\ndriver = "overlay"\ngraphroot = "%s"\nrunroot = "/run/containers"\n' "$dir/storage" >"$CONTAINERS_STORAGE_CONF"

# Make podman-compose behave like Docker: start no other services and require no terminal.
docker() { # compose COMMAND...
  case "$2" in
    run) podman-compose --profile desk run -T --no-deps "${@:3}" ;;
    *) podman-compose "${@:2}" ;;
  esac
}

export MERIDIAN_IMAGE=localhost/meridian:test
MERIDIAN_BUILD_WITH=podman bash deploy/container/build.sh "$MERIDIAN_IMAGE"
run_page operate/deployment Containers
for region in eu us ap; do
  # Run the health check by hand. Normally systemd runs it every five seconds.
  podman healthcheck run "meridian_${region}_1" || fail "$region is not healthy"
done
docker compose down --volumes
