# shellcheck shell=bash disable=SC2154
# Runs a Kubernetes control plane. Scripts source this file after common.sh, and set `work` to a
# directory for its data and logs.
PATH="$(bash "$ROOT/tests/scripts/deploy-tools.sh"):$TOOLS/kubernetes/bin:$TOOLS/etcd/bin:$PATH"

fail() { # MESSAGE
  echo "kubernetes: $1" >&2
  tail -n 5 "$work"/*.log >&2
  exit 1
}

# Repeats a command until it succeeds, for at most three minutes.
wait_until() { # COMMAND...
  local deadline=$((SECONDS + 180))
  until "$@" &>/dev/null; do
    [ $SECONDS -lt $deadline ] || fail "timed out waiting for: $*"
    sleep 0.5
  done
}

find_free_port() {
  python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'
}

# Starts etcd, the API server and the controllers as jobs, and points kubectl at them.
start_control_plane() { # ADDRESS CONTROLLERS
  local store peers port token reconciler=lease
  export KUBECONFIG="$work/kubeconfig"
  # A service cannot lead to a loopback address.
  [ "$1" != 127.0.0.1 ] || reconciler=none

  store="http://127.0.0.1:$(find_free_port)"
  peers="http://127.0.0.1:$(find_free_port)"
  etcd --data-dir "$work/etcd" --listen-client-urls "$store" --advertise-client-urls "$store" \
    --listen-peer-urls "$peers" --unsafe-no-fsync &>"$work/etcd.log" &

  port="$(find_free_port)"
  token="$(openssl rand -hex 16)"
  echo "$token,admin,admin,system:masters" >"$work/tokens.csv"
  openssl genrsa -out "$work/accounts.key" 2048 2>/dev/null
  kube-apiserver --etcd-servers "$store" --bind-address "$1" --secure-port "$port" --cert-dir "$work" \
    --advertise-address "$1" --endpoint-reconciler-type $reconciler --service-cluster-ip-range 10.96.0.0/24 \
    --token-auth-file "$work/tokens.csv" --authorization-mode RBAC --service-account-issuer test \
    --service-account-key-file "$work/accounts.key" --service-account-signing-key-file "$work/accounts.key" \
    --kubelet-preferred-address-types InternalIP &>"$work/apiserver.log" &

  {
    kubectl config set-cluster test --server "https://$1:$port" --certificate-authority "$work/apiserver.crt"
    kubectl config set-credentials admin --token "$token"
    kubectl config set-context test --cluster test --user admin
    kubectl config use-context test
  } >/dev/null
  wait_until kubectl get --raw /readyz

  kube-controller-manager --kubeconfig "$KUBECONFIG" --controllers "$2" --root-ca-file "$work/apiserver.crt" \
    --leader-elect=false --secure-port 0 &>"$work/controllers.log" &
}
