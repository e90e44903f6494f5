#!/usr/bin/env bash
# update-modules.sh [MODULE@VERSION…] updates those dependencies of the main module, and tidies the
# modules that import it or share its build cache. Without arguments, it updates the direct dependencies of all these modules.
set -euo pipefail

cd "$(dirname "$0")/.."
if [ $# -gt 0 ]; then
	go get "$@"
fi
importers=$(git grep -lF "$(go list -m) => " -- '*/go.mod')
for mod in go.mod $importers test/gitops/go.mod test/helm/go.mod; do
	dir=$(dirname "$mod")
	go mod tidy -C "$dir"
	if [ $# -eq 0 ]; then
		go list -C "$dir" -m -f '{{if not (or .Main .Indirect .Replace)}}{{.Path}}{{end}}' all | xargs go get -C "$dir"
		go mod tidy -C "$dir"
	fi
done
hack/align-modules.sh
