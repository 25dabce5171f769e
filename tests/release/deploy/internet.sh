# shellcheck shell=bash disable=SC2154
# Plays the internet for machines.sh, which sources this file: DNS, a public CA, an S3 service, a
# website and people's browsers. All end with the process namespace.
INTERNET=10.0.0.53

wait_for() { # COMMAND...
  local _
  for _ in $(seq 600); do
    "$@" 2>/dev/null && return
    sleep 0.2
  done
  echo "test-deploy: timed out: $*" >&2
  exit 1
}

# Starts the services, and writes the CAs that machines must trust to trusted.pem.
start_internet() {
  ip link set lo up
  ip address add $INTERNET/24 dev lan
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=internet \
    -addext "subjectAltName=IP:$INTERNET" -addext basicConstraints=CA:false \
    -keyout "$dir/internet.key" -out "$dir/internet.pem" 2>/dev/null

  mkdir "$dir/s3"
  # The server has sockets with fixed names in /tmp, so each scenario gives it a /tmp of its own.
  AWS_ACCESS_KEY_ID=operator AWS_SECRET_ACCESS_KEY=s3-secret \
    unshare --mount sh -c 'mount --bind "$0" /tmp && exec "$@"' "$dir/s3" \
    weed server -dir=/tmp -ip=$INTERNET -s3 \
    -master.volumeSizeLimitMB=64 -volume.max=32 -volume.minFreeSpace=0 &>"$dir/s3.log" &

  pebble-challtestsrv -http01= -https01= -tlsalpn01= -defaultIPv4= -defaultIPv6= \
    -dns01=$INTERNET:53 -management=127.0.0.1:8055 &>"$dir/dns.log" &
  cat >"$dir/pebble.json" <<END
{"pebble": {"listenAddress": "$INTERNET:14000", "managementListenAddress": "$INTERNET:15000",
  "certificate": "$dir/internet.pem", "privateKey": "$dir/internet.key", "tlsPort": 443}}
END
  PEBBLE_VA_NOSLEEP=1 pebble -dnsserver $INTERNET:53 -config "$dir/pebble.json" &>"$dir/pebble.log" &

  local fetch=(curl --silent --fail --noproxy '*' --cacert "$dir/internet.pem")
  wait_for "${fetch[@]}" -o "$dir/root.pem" https://$INTERNET:15000/roots/0
  "${fetch[@]}" -o "$dir/issuer.pem" https://$INTERNET:15000/intermediates/0
  cat "$dir/internet.pem" "$dir/root.pem" >"$dir/trusted.pem"

  node tests/pages/tools/deploy-outside.js $INTERNET "$dir" "$branch" &
  wait_for "${fetch[@]}" -o /dev/null https://$INTERNET/

  fetch+=(-o /dev/null -X PUT --user operator:s3-secret --aws-sigv4 aws:amz:us-east-1:s3 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')
  wait_for "${fetch[@]}" http://$INTERNET:8333/acme-chat
  wait_for "${fetch[@]}" --data-binary ready http://$INTERNET:8333/acme-chat/ready
}
