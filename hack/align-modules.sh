#!/usr/bin/env bash
# align-modules.sh gives the modules that link Kubernetes' libraries the main module's version of each
# dependency that they share, unless they need a newer one. Go caches a package by the versions of all
# that it imports, so one difference makes each module compile and lint those libraries again.
set -euo pipefail

cd "$(dirname "$0")/.."
requirements() { awk '/^\t[^ ]+ v[0-9]/ { print $1, $2 }' "$1" | LC_ALL=C sort; }

for dir in hack/cluster hack/tools hack/tools/metrics-server test/gitops test/helm; do
	LC_ALL=C join <(requirements go.mod) <(requirements "$dir/go.mod") |
		awk '$2 != $3 { print "-require=" $1 "@" $2 }' | xargs -r go mod edit -C "$dir"
	go mod tidy -C "$dir"
done
