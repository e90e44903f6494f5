#!/usr/bin/env bash
# concurrent-packages.sh PACKAGE… prints those whose code or tests have a goroutine, lock, channel,
# timer or server. The race detector would find nothing in the others.
set -euo pipefail

concurrency='^[[:space:]]*go [[:alpha:]]|\.Go\(|chan |<-|sync\.|atomic\.|AfterFunc|httptest\.|queuetest\.|t\.Parallel'
go list -find -f '{{.ImportPath}} {{.Dir}}' "$@" | while read -r package dir; do
	if grep -qE "$concurrency" "$dir"/*.go; then
		echo "$package"
	fi
done
