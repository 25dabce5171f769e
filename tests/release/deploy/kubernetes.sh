#!/usr/bin/env bash
# Installs and upgrades the chart on a real API server, on loopback. Its controllers create the pods
# under the Pod Security level "restricted". No kubelet runs them, so any user can run this.
set -euo pipefail
. "$(dirname "$0")/../../scripts/common.sh"
. "$ROOT/tests/release/deploy/control-plane.sh"
cd "$ROOT/deploy"

main() {
  work="$(mktemp -d)"
  trap stop_servers EXIT
  start_control_plane 127.0.0.1 statefulset,serviceaccount

  create_namespace defaults
  helm template meridian helm/meridian --namespace defaults |
    kubectl apply --namespace defaults --validate=strict --warnings-as-errors -f - >/dev/null
  wait_for_pods defaults 3

  # The upgrade fails if it changes a field that Kubernetes treats as immutable.
  create_namespace chat
  local release=(chat helm/meridian --namespace chat --values helm/five-regions.yaml)
  helm install "${release[@]}" --set ingress.enabled=false,hosts.node= >/dev/null
  wait_for_pods chat 5
  helm upgrade "${release[@]}" --no-hooks >/dev/null
  kubectl delete pods --namespace chat --all >/dev/null
  wait_for_pods chat 5

  check_ingress
  echo "kubernetes: the API server accepts the chart, and each host reaches its node"
}

stop_servers() {
  # The shell would report each killed job.
  {
    jobs -p | xargs -r kill -KILL
    wait
  } 2>/dev/null
  rm -rf "$work"
}

create_namespace() { # NAME
  kubectl create namespace "$1" >/dev/null
  kubectl label namespace "$1" pod-security.kubernetes.io/enforce=restricted >/dev/null
}

has_pods() { # NAMESPACE COUNT
  [ "$(kubectl get pods --namespace "$1" --output name | wc -l)" = "$2" ]
}

wait_for_pods() { # NAMESPACE COUNT
  wait_until has_pods "$@"
}

# Prints a variable of each pod that the Ingress routes a host to. Expands it as a kubelet would.
read_setting_behind() { # HOST VARIABLE
  local backend selector
  backend="$(kubectl get ingress chat --namespace chat --output json |
    jq --arg host "$1" '.spec.rules[] | select(.host == $host) | .http.paths[0].backend.service')"
  selector="$(kubectl get service "$(jq -r .name <<<"$backend")" --namespace chat --output json |
    jq -er --argjson backend "$backend" '.spec | select(any(.ports[]; .name == $backend.port.name))
      | .selector | to_entries | map("\(.key)=\(.value)") | join(",")')" || return

  kubectl get pods --namespace chat --selector "$selector" --output json | jq -r --arg name "$2" '
    .items[] | .metadata.labels["apps.kubernetes.io/pod-index"] as $id
    | .spec.containers[0].env[] | select(.name == $name) | .value | sub("\\$\\(MERIDIAN_NODE_ID\\)"; $id)'
}

check_ingress() {
  local id host found
  for id in 1 2 3 4 5; do
    host="node-$id.chat.example.com"
    found="$(read_setting_behind "$host" MERIDIAN_NODE_URL)"
    [ "$found" = "https://$host" ] || fail "$host reaches the nodes with these URLs: $found"
  done

  found="$(read_setting_behind chat.example.com MERIDIAN_PUBLIC_URL | grep -cxF https://chat.example.com || true)"
  [ "$found" = 5 ] || fail "chat.example.com reaches $found of 5 nodes"
}

main
