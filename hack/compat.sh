#!/usr/bin/env bash
# compat.sh check RELEASE is `make compat`: it checks that this tree keeps the promises of
# docs/reference/compatibility.md. compat.sh record VERSION is `make compat-sample`.
set -euo pipefail

cd "$(dirname "$0")/.."
release=$2
read -ra summary <<<"$TEST_SUMMARY"
work=$(hack/released.sh "$release")
export WORKPULLING_REQUIRE_POSTGRES=1

# Linking is much faster without symbols.
build() {
	hack/progress.sh "building $1" go build -C "$2" -ldflags '-s -w' -o bin/ ./cmd/workpulling
}
compat_tests=("${summary[@]}" -- -tags compat -ldflags '-s -w' -count=1 -parallel 4 ./test/compat -release="$work")

if [ "$1" = record ]; then
	build "release $release" "$work"
	# The release's TypeScript sources import from its own packages.
	if [ -d "$work/sdk" ]; then
		make -C "$work" sdk/node_modules
	fi
	exec hack/progress.sh "recording the samples" "${compat_tests[@]}" -run '^TestRecordSamples$' -record="$release"
fi

# changed_scenarios prints a pattern for the scenarios that the changelog's first version names
# in comments like <!-- changes scenario: NAME -->.
changed_scenarios() {
	awk '/^## / { version++ } version == 1' CHANGELOG.md | sed -nE 's/.*<!-- changes scenario: (.*) -->.*/\1/p' | tr ' ' _ | paste -sd '|'
}

# released_sdks runs the release's scenarios, with its SDKs and their libraries, against this tree's program.
released_sdks() {
	if [ ! -e "$work/sdk/typescript/dist/cjs/package.json" ]; then # the build writes this file last
		make -C "$work" build-sdk
	fi
	PATH=$(hack/conda-tool.sh "$work/sdk/conda-packages.txt"):$PATH
	hack/progress.sh "scenarios of the released SDKs" \
		"${summary[@]}" --raw-command -- go test -C "$work" -json -tags sdk -count=1 -parallel 8 \
		-run '^TestScenarios$' -skip "^TestScenarios\$/./^($(changed_scenarios))\$" ./test/sdk -workpulling="$PWD/bin/workpulling"
}

build "this tree" .
# The scenarios and the tests below mostly wait, so they overlap.
released_sdks &
sdks=$!

status=0
"$BUF" breaking --against "$work" || status=1
hack/progress.sh "compatibility tests" "${compat_tests[@]}" || status=1
wait "$sdks" || status=1
exit "$status"
