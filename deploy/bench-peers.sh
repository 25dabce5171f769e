#!/usr/bin/env bash
# Installs the Debian packages that the benchmarks compare against: etcd, RabbitMQ and PostgreSQL.
# Also installs valgrind, to count instructions. Starts no services. Safe to run again.
set -euo pipefail

need=()
command -v etcd >/dev/null || need+=(etcd-server)
[ -x /usr/lib/rabbitmq/bin/rabbitmq-server ] || need+=(rabbitmq-server)
compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || need+=(postgresql)
command -v valgrind >/dev/null || need+=(valgrind)
exec bash "$(dirname "$0")/install.sh" "${need[@]}"
