# shellcheck shell=bash
# Usage: probe.sh HOST PORT
# Prints the durations of several TCP handshakes, in microseconds. A refusal also takes one round
# trip, so no node needs to run yet.
address="$(getent ahosts "$1" | sed -n '1s/ .*//p')" || {
  echo "the name does not resolve there" >&2
  exit 1
}

for _ in 1 2 3 4 5; do
  result="$(timeout 5 bash -c '
    start=$EPOCHREALTIME
    true <>"/dev/tcp/$0/$1" && echo connected
    echo $((${EPOCHREALTIME/./} - ${start/./}))' "$address" "$2" 2>&1)" || result="no answer"

  case "$result" in
    connected* | *"Connection refused"*) tail -n 1 <<<"$result" ;;
    *)
      sed -n '1{s/.*: //;p}' <<<"$result" >&2
      exit 1
      ;;
  esac
done
