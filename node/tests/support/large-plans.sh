#!/bin/sh
# Stands in for meridian-node, behind a link of that name. Writes more unfinished plans than a
# connection buffers. Each has a `mismatch` of one mebibyte.
set -e
cat >/dev/null
echo $$ >>"$0.ids"
for _ in 1 2 3 4 5 6 7 8 9 10 11 12; do
  printf '\000\020\000\004\062\200\200\100'
  head -c 1048576 /dev/zero
done
