#!/usr/bin/env bash
# Usage: docs.sh [DIRECTORY]
# Copies the package's documentation to DIRECTORY, and fails if it links to a file that it lacks.
# Without DIRECTORY it only checks, so that `make check` finds such a link before a release does.
set -euo pipefail
cd "$(dirname "$0")/../.."

doc="${1:-$(mktemp -d)}"
[ $# = 1 ] || trap 'rm -rf "$doc"' EXIT

# The pages keep their paths, which errors and alerts name.
mkdir -p "$doc"
cp --parents --target-directory "$doc" README.md ARCHITECTURE.md SECURITY.md docs/README.md \
  docs/{start,guides,operate,operate/runbooks,reference,reference/api}/*.md docs/images/* \
  docs/guides/clients/typescript/*.{ts,json,yaml}
cd "$doc"

# The package has no sources or contributor guides, and its changelog is compressed. Turn links to
# them into plain text, then check the rest.
find . -name '*.md' -exec sed -i -E \
  's#\[([^]]+)\]\((\.\./|docs/)*(CONTRIBUTING\.md[^)]*|CHANGELOG\.md[^)]*|(internals|proto|node|cli|tests|scripts|deploy)(/[^)]*)?)\)#\1#g' {} +

status=0
while IFS=: read -r page link; do
  link="${link#](}"
  [ -e "${page%/*}/${link%?}" ] && continue
  echo "deb: $page links to ${link%?}, which is not in the package" >&2
  status=1
done < <(grep -Ero '\]\([^):#]+[)#]' --include='*.md' .)
exit $status
