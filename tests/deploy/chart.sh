#!/usr/bin/env bash
# Lints the chart and validates it against the oldest and newest supported Kubernetes schemas.
set -euo pipefail
cd "$(dirname "$0")/../../deploy"
PATH="$(bash ../tests/deploy/tools.sh):$PATH"

made="$(mktemp)"
trap 'rm -f "$made"' EXIT
valid() { # validates the rendered manifests
  for version in 1.31 1.37; do
    kubernetes-validate --strict --quiet --kubernetes-version "$version" "$made"
  done
}
helm lint --strict --quiet helm/meridian
helm template meridian helm/meridian --namespace meridian --values helm/five-regions.yaml >"$made"
valid
for line in 'name: meridian-s3' 'secretName: meridian-secrets' 'mountPath: /secrets'; do
  grep -q "$line" "$made" || { echo "chart: five-regions.yaml renders no '$line'" >&2; exit 1; }
done
# Values files turn numbers into floats, and YAML reads a bare `no` as false.
helm template meridian helm/meridian --values - >"$made" <<'END'
regions: [{name: "no", first: 10000000, nodes: 1}]
settings: {MERIDIAN_MAX_ATTACHMENT_BYTES: 10000000, MERIDIAN_LOG_JSON: true}
END
valid
for line in 'value: "10000000"' 'start: 10000000' 'value: "true"' 'meridian/region: "no"'; do
  grep -q "$line" "$made" || { echo "chart: numbers and words render no '$line'" >&2; exit 1; }
done
rejects() { # VALUES ERROR
  ! helm template meridian helm/meridian --set "$1" &>"$made" && grep -qF "$2" "$made" && return
  echo "chart: $1 is not rejected with '$2'" >&2
  exit 1
}
rejects ingress.enabled=true 'hosts.public: the Ingress needs'
rejects ingress.enabled=true,hosts.public=chat.example.com 'network.trustedProxies: name'
rejects settings.MERIDIAN_NODE_URL=https://chat.example.com "use 'hosts.node'"
helm template meridian helm/meridian --namespace meridian --set platformAssignsUser=true,certificates.public=chat >"$made"
valid
if grep -E 'runAsUser|runAsGroup|fsGroup:' "$made"; then
  echo "chart: a user or group is set despite platformAssignsUser" >&2
  exit 1
fi
helm template meridian helm/meridian --namespace meridian >"$made"
valid
