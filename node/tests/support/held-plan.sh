#!/bin/sh
# Stands in for meridian-node, behind a link of that name. Saves a plan's input beside the link, and
# starts the real program on a pipe that stays silent. The plan then runs until it is killed.
set -e
cat >"$0.$$.input"
mkfifo "$0.$$.pipe"
echo $$ >>"$0.ids"
exec "$0.real" "$@" 0<>"$0.$$.pipe"
