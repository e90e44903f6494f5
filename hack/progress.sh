#!/usr/bin/env bash
# progress.sh NAME COMMAND… runs a command and says every 15 seconds that it
# still runs, so that a slow step is never a silent one.
set -euo pipefail

name=$1
shift
start=$SECONDS

# The last sleep outlives this script, so it must not hold the output open.
beat() {
	while sleep 15 >/dev/null 2>&1; do
		echo "… $name: $((SECONDS - start)) s" >&2
	done
}

beat &
beat_pid=$!
disown # or the Bash 3.2 of macOS would report the kill
trap 'kill "$beat_pid" 2>/dev/null || true' EXIT

if "$@"; then
	status=0
else
	status=$?
fi
took=$((SECONDS - start))
if [ "$status" -ne 0 ]; then
	echo "✗ $name failed after $took s" >&2
elif [ "$took" -gt 2 ]; then
	echo "✓ $name: $took s" >&2
fi
exit "$status"
