#!/usr/bin/env bash
# compat.sh RELEASE is `make compat`: it builds a released commit beside this tree and
# checks that the tree keeps the promises of docs/reference/compatibility.md.
set -euo pipefail

cd "$(dirname "$0")/.."
release=$1
read -ra summary <<<"$TEST_SUMMARY"
work=$(hack/released.sh "$release")

# Linking is much faster without a debugger's symbols, and with fewer garbage collections.
GOGC=400 hack/progress.sh "building release ${release:0:7}" go build -C "$work" -ldflags '-s -w' -o bin/ ./cmd/...
GOGC=400 hack/progress.sh "building this tree" go build -ldflags '-s -w' -o bin/ ./cmd/...

# released_sdks runs the release's scenarios, with its SDKs and their libraries, against this tree's program.
released_sdks() {
	if [ ! -e "$work/sdk/typescript/dist/cjs/package.json" ]; then # the build writes this file last
		make -C "$work" build-sdk
	fi
	PATH=$(hack/conda-tool.sh "$work/sdk/conda-packages.txt"):$PATH
	hack/progress.sh "scenarios of the released SDKs" \
		"${summary[@]}" --raw-command -- go test -C "$work" -json -tags sdk -count=1 -parallel 8 -run '^TestScenarios$' ./test/sdk -workpulling="$PWD/bin/workpulling"
}

# The scenarios and the tests below mostly wait, so they overlap.
if [ -d "$work/sdk" ]; then
	released_sdks
fi &
sdks=$!

status=0
"$BUF" breaking --against "$work" || status=1
WORKPULLING_REQUIRE_POSTGRES=1 hack/progress.sh "compatibility tests" \
	"${summary[@]}" -- -tags compat -count=1 -parallel 4 ./test/compat -args -release="$work" || status=1
wait "$sdks" || status=1
exit "$status"
