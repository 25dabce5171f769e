#!/usr/bin/env bash
# Lints the chart and validates it against the oldest and newest supported Kubernetes schemas.
# Checks that deploy/kubernetes matches the chart's default output. `chart.sh write` regenerates it
# instead.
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
helm template meridian helm/meridian --namespace meridian --set platformAssignsUser=true >"$made"
valid
if grep -E 'runAsUser|runAsGroup|fsGroup:' "$made"; then
  echo "chart: a user or group is set despite platformAssignsUser" >&2
  exit 1
fi
{
  echo '# Generated from deploy/helm/meridian by "make chart-update". Do not edit.'
  helm template meridian helm/meridian --namespace meridian
} >"$made"
valid
if [ "${1:-}" = write ]; then
  cp "$made" kubernetes/meridian.yaml
  echo "chart: wrote deploy/kubernetes/meridian.yaml"
elif ! cmp -s "$made" kubernetes/meridian.yaml; then
  echo "chart: deploy/kubernetes/meridian.yaml is out of date; run make chart-update" >&2
  exit 1
fi
