#!/usr/bin/env bash
# Usage: with-s3.sh COMMAND...
# Runs a command beside a SeaweedFS server on loopback, with the AWS_* variables that reach it.
# The server checks signatures, and has the empty bucket `meridian`.
set -euo pipefail
. "$(dirname "$0")/common.sh"

work="$(mktemp -d)"
server=
trap '[ -z "$server" ] || { kill -KILL "$server"; wait "$server"; } 2>/dev/null || true; rm -rf "$work"' EXIT

# Prints eight free ports.
find_ports() {
  python3 -c 'import socket
sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(8)]
print(*(s.getsockname()[1] for s in sockets))'
}

call_s3() { # CURL_ARGUMENT...
  curl --silent --fail --max-time 5 --output /dev/null --aws-sigv4 aws:amz:us-east-1:s3 \
    --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"
}

read -ra ports < <(find_ports)
export AWS_ENDPOINT_URL="http://127.0.0.1:${ports[6]}" AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=only-for-tests
export NO_PROXY=127.0.0.1 no_proxy=127.0.0.1
unset AWS_REGION AWS_SESSION_TOKEN
cat >"$work/s3.json" <<END
{"identities": [{"name": "tester", "actions": ["Admin", "Read", "Write", "List"],
  "credentials": [{"accessKey": "$AWS_ACCESS_KEY_ID", "secretKey": "$AWS_SECRET_ACCESS_KEY"}]}]}
END

"$TOOLS/seaweedfs/bin/weed" server -dir="$work" -ip=127.0.0.1 -ip.bind=127.0.0.1 \
  -master.port="${ports[0]}" -master.port.grpc="${ports[1]}" -master.volumeSizeLimitMB=64 \
  -volume.port="${ports[2]}" -volume.port.grpc="${ports[3]}" -volume.max=32 -volume.minFreeSpace=0 \
  -filer.port="${ports[4]}" -filer.port.grpc="${ports[5]}" \
  -s3 -s3.port="${ports[6]}" -s3.port.grpc="${ports[7]}" -s3.port.iceberg=0 -s3.config="$work/s3.json" \
  >"$work/log" 2>&1 &
server=$!

# The server is ready once it has stored an object.
probe="$AWS_ENDPOINT_URL/meridian/probe"
until { call_s3 -X PUT "$AWS_ENDPOINT_URL/meridian" || true; } && call_s3 -X PUT --data-binary probe "$probe"; do
  if [ $SECONDS -gt 120 ] || ! kill -0 "$server"; then
    tail -n 20 "$work/log" >&2
    exit 1
  fi
  sleep 0.5
done
call_s3 -X DELETE "$probe"

"$@"
