#!/usr/bin/env bash
# Lints the scripts that were added after 0.4.0, and checks the types of those that are no tests.
# Older files predate these checks, and are exempt even after a move.
set -euo pipefail
# shellcheck source=tests/scripts/common.sh
. "$(dirname "$0")/common.sh"
cd "$ROOT"

# The commit of 0.4.0.
BASE=03b183f4

main() {
  git cat-file -e "$BASE" || {
    echo "lint: the history must reach commit $BASE; run: git fetch --unshallow" >&2
    exit 1
  }

  local file shell=() scripts=() typed_scripts=() typed_python=()
  while IFS= read -r -d '' file; do
    case "$file" in
    *.js | *.mjs | *.cjs)
      scripts+=("$file")
      is_test "$file" || is_page "$file" || typed_scripts+=("$file")
      ;;
    *.py) is_test "$file" || typed_python+=("$file") ;;
    *) ! is_shell "$file" || shell+=("$file") ;;
    esac
  done < <(list_added_files)

  local status=0
  ((${#shell[@]} == 0)) || lint_shell "${shell[@]}" || status=1
  ((${#scripts[@]} == 0)) || lint_scripts "${scripts[@]}" || status=1
  ((${#typed_scripts[@]} == 0)) || check_script_types "${typed_scripts[@]}" || status=1
  ((${#typed_python[@]} == 0)) || check_python_types "${typed_python[@]}" || status=1
  return "$status"
}

# Includes the files that are not committed yet, and leaves out generated ones.
list_added_files() {
  local written=(-- . ':(exclude,attr:linguist-generated)')
  git diff -z --name-only --find-renames --diff-filter=A "$BASE" "${written[@]}"
  git ls-files -z --others --exclude-standard "${written[@]}"
}

is_shell() { # FILE
  [[ $1 == *.sh ]] || head -n 1 "$1" | grep -qaE '^#!.*[/ ](ba)?sh\b'
}

# The two folders of tools are in tests/, but hold programs that a developer runs.
is_test() { # FILE
  [[ /$1 == */tests/* && $1 != tests/scripts/* && $1 != tests/pages/tools/* ]]
}

# `make pages` checks the types of these, with a browser's globals.
is_page() { # FILE
  [[ $1 == node/helpdesk/pages/*.js || $1 == cli/src/*.js ]]
}

lint_shell() { # FILE...
  bash tests/scripts/install-tools.sh shellcheck &&
    shellcheck --external-sources --source-path=SCRIPTDIR "$@"
}

lint_scripts() { # FILE...
  bash tests/scripts/install-tools.sh pages &&
    node_modules/.bin/eslint --config tests/scripts/eslint-added.config.js --max-warnings 0 "$@"
}

check_script_types() { # FILE...
  local report
  report="$(node_modules/.bin/tsc --ignoreConfig --noEmit --allowJs --checkJs --strict --skipLibCheck \
    --module nodenext --target esnext --types node --pretty false "$@" 2>&1)" && return

  # TypeScript also reports on the files that these import. A finding goes on in indented lines.
  awk -F '(' '
    NR == FNR { is_checked[$0] = 1; next }
    /^[^ ]/ { is_shown = $1 in is_checked || !/^[^ ]+\([0-9]+,[0-9]+\): / }
    is_shown { print; has_failed = 1 }
    END { exit has_failed }
  ' <(printf '%s\n' "$@") - <<<"$report"
}

# Files are checked one by one, because two scripts may have the same name. They may call older
# files and libraries, which have no types.
check_python_types() { # FILE...
  bash tests/scripts/install-tools.sh mypy || return

  local file status=0
  for file; do
    "$TOOLS/mypy/bin/mypy" --strict --allow-untyped-calls --follow-imports=silent \
      --ignore-missing-imports --no-error-summary --cache-dir "$TARGET/mypy" "$file" || status=1
  done
  return "$status"
}

main
