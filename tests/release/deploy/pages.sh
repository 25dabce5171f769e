# shellcheck shell=bash disable=SC2154
# Runs the commands of a documentation page verbatim. Tests source this file and set `docs` to the
# documentation directory.
typed=()

fail() {
  echo "test-deploy: $*" >&2
  exit 1
}

# Prints the shell blocks under HEADING, or those of the whole page.
commands() { # PAGE [HEADING]
  awk -v heading="${2:-}" '
    /^## / { here = substr($0, 4) }
    /^```$/ { inside = 0 }
    inside && (heading == "" || here == heading)
    /^```sh$/ { inside = 1 }
  ' "$docs/$1.md"
}

# Runs a page's commands in the current shell, so that variables persist.
run_page() { # PAGE [HEADING]
  local code
  code="$(commands "$@")"
  [ -n "$code" ] || fail "$1 has no commands under '${2:-}'"
  printf '\n== %s: %s\n' "$1" "${2:-the whole page}"
  typed+=("$code")
  # shellcheck disable=SC1090
  . <(printf 'set -x\n%s\n{ set +x; } 2>/dev/null\n' "$code")
}

# Fails unless every command of the page has been run.
assert_page_covered() { # PAGE
  local line
  while IFS= read -r line; do
    grep -xF -- "$line" <(printf '%s\n' "${typed[@]}") >/dev/null || fail "$1: command was not run: $line"
  done < <(commands "$1")
}
