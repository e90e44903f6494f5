#!/usr/bin/env bash
# released.sh RELEASE prints a directory that holds the sources of a commit, or of a version in CHANGELOG.md. The
# directory is in the cache, so the binaries and images that are built in it last from one run to the next.
set -euo pipefail

cd "$(dirname "$0")/.."

release=$1
if [[ $release =~ ^v?[0-9]+\.[0-9]+\.[0-9]+$ ]]; then
	release=$(awk -F'`' -v heading="## ${1#v}" '/^## / { section = $0 } section == heading && /^Commit `/ { print $2 }' CHANGELOG.md)
	if [ -z "$release" ]; then
		echo "CHANGELOG.md names no commit for version $1. Choose a version that has one, or give a commit." >&2
		exit 1
	fi
fi

if [ "$(git rev-parse --is-shallow-repository)" = true ]; then
	git fetch --quiet --unshallow || true
fi
if ! commit=$(git rev-parse --quiet --verify "$release^{commit}"); then
	echo "The released commit $release is not in this clone. Fetch the project's full history." >&2
	exit 1
fi

dir=${XDG_CACHE_HOME:-$HOME/.cache}/workpulling/released/$commit
if [ ! -d "$dir" ]; then
	mkdir -p "$(dirname "$dir")"
	partial=$(mktemp -d "$dir.XXXXXX")
	trap 'rm -rf "$partial"' EXIT
	git archive "$commit" | tar -x -C "$partial"
	mv -T "$partial" "$dir"
fi
echo "$dir"
