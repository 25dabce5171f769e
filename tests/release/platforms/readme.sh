#!/usr/bin/env bash
# Usage: readme.sh [PROGRAMS]
# Does what the README tells a newcomer, and prints the processor time of each step.
# debian.sh runs it on a bare system, so it may use only Bash and the essential programs.
set -euo pipefail

# The limit of the first build. Only a failing run reaches it.
PATIENCE_S=$((3 * 3600))
REPORT="$HOME/times"

main() { # [PROGRAMS]
  git clone --quiet meridian.git
  cd meridian

  measure "setup.sh" bash tests/scripts/setup.sh
  if [ $# = 0 ]; then
    measure "make try" run_trial make try
    # This runs before `make test` installs any tool, so it finds a test that needs one unannounced.
    measure "cargo test" cargo test
    measure "make test" make test
  else
    measure "make setup-tests" make setup-tests
    measure "meridian try" run_trial "$1/meridian" try
    measure "the browser test" env MERIDIAN_BIN="$1" npm test -- --grep-invert @gate try.test.js
  fi

  echo "$(. /etc/os-release && echo "$PRETTY_NAME"), commit $(git rev-parse --short HEAD)"
  sed 's/^/total for /' "$REPORT"
}

measure() { # NAME COMMAND...
  local TIMEFORMAT="$1: %0U s user, %0S s system, %0R s elapsed"
  echo "debian: $1"
  { time "${@:2}" 2>&1; } 2>>"$REPORT"
  tail -n 1 "$REPORT"
}

# Starts a trial, opens the first page that it names, and presses Ctrl-C.
run_trial() { # COMMAND...
  local output="$HOME/trial.log" trial
  : >"$output"

  # With job control, the trial gets a process group of its own, as in a terminal.
  set -m
  "$@" >"$output" 2>&1 &
  trial=$!
  set +m

  local link='http://(localhost|127\.0\.0\.1):([0-9]+)(/[^[:space:]#]*)' deadline=$((SECONDS + PATIENCE_S))
  until [[ $(<"$output") =~ $link ]]; do
    if ! kill -0 "$trial" 2>/dev/null || ((SECONDS > deadline)); then
      cat "$output"
      echo "FAILED: the trial printed no link"
      return 1
    fi
    sleep 1
  done
  cat "$output"
  fetch_page "${BASH_REMATCH[@]:1}"

  kill -INT -- "-$trial"
  wait "$trial" || [ $? = 130 ]
}

fetch_page() { # HOST PORT PATH
  local connection status
  exec {connection}<>"/dev/tcp/$1/$2"
  printf 'GET %s HTTP/1.0\r\nHost: %s:%s\r\n\r\n' "$3" "$1" "$2" >&"$connection"
  read -r -t 90 _ status _ <&"$connection"
  exec {connection}>&-

  echo "debian: $3 answers with $status"
  [ "$status" = 200 ]
}

main "$@"
