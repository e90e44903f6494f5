#!/usr/bin/env bash
# nightly.sh runs every test in full, as the steps at the end of this file, and records their
# results in test/results/results.yaml. A step that fails does not stop the others. A step that
# has passed at this commit is skipped, so an interrupted run resumes.
#
#   STEPS=regexp     run only the steps with such a name; the others keep their last result
#   SEEDS=n          seeds of the simulator (1000000)
#   FUZZ_TIME=t      how long each fuzzer runs (5m)
#   SOAK_DOCUMENTS=n documents of the soak (60000)
#   CRASH_DURATION=t how long each crash test under load lasts (10m)
#   CHAOS_MINUTES=n  how long the chaos run lasts (35, enough for each kind of fault)
set -euo pipefail

cd "$(dirname "$0")/.."
commit=$(git rev-parse --short=12 HEAD)
state=${XDG_CACHE_HOME:-$HOME/.cache}/workpulling/nightly
results=test/results/results.yaml
mkdir -p "$state"
recorded=$(sed -n '/^nightly:/,/^[a-z]/s/^ *//p' "$results") # for the steps that have not run on this machine
names=()
failed=()

# step NAME COMMAND… runs a step if it is due, and keeps its output and its row of the table.
step() {
	local name=$1 result=Passed start=$SECONDS
	shift
	names+=("$name")
	[[ $name =~ ^(${STEPS:-.*})$ ]] || return 0
	if grep -qs "| Passed | .* | $commit |" "$state/$name.row"; then
		echo "✓ $name has passed at this commit" >&2
		return
	fi
	if ! hack/progress.sh "$name" "$@" 2>&1 | tee "$state/$name.log"; then
		result='**Failed**'
		failed+=("$name")
	fi
	echo "| $name | $result | $(((SECONDS - start + 59) / 60)) | $commit |" >"$state/$name.row"
}

table() {
	printf '| Step | Result | Minutes | Commit |\n|---|---|--:|---|\n'
	for name in "${names[@]}"; do
		cat "$state/$name.row" 2>/dev/null || grep "^| $name | " <<<"$recorded" || echo "| $name | Not run | | |"
	done
}

e2e() {
	step "$1" bash -c "hack/setup.sh nginx brokers && make test-e2e FOCUS='$2'"
}

step unit env WORKPULLING_REQUIRE_POSTGRES=1 bash -c 'hack/setup.sh postgres && make test-all && make contract RESULTS=bin/test-results.json'
step seeds make sweep SEEDS="${SEEDS:-1000000}"
step promises bash -c 'make promises QUEUE=memory SCRIPTS=100000 && make promises QUEUE=local FOR=10m && make promises QUEUE=postgres FOR=10m'
step mutants make mutants RECORD=1
step fuzz make fuzz TIME="${FUZZ_TIME:-5m}" RECORD=1
step crash make crash DURATION="${CRASH_DURATION:-10m}" RESULTS="$results"
step memory make test-memory
step soak env CLUSTER_NAME=workpulling-soak DOCUMENTS="${SOAK_DOCUMENTS:-60000}" bash -c 'trap "make cluster-down" EXIT; make demo'
step lagging-caches go test ./controllers/pool -timeout 1h -run TestNoCacheMakesAWorkerTooMany -lagging-seeds 200
step failure-policy go test ./runtime/delivery -timeout 1h -run "FailurePromises|TestRetries" -scenarios 1000 -retry-seeds 14 -all-outages
step full-volume go test ./runtime/queue/local -timeout 1h -run TestLargeFullVolumeDrains -drain-volume 128
step race make test-race
step integration make test-integration
step chaos make chaos MINUTES="${CHAOS_MINUTES:-35}" RESULTS="$results"
step cluster make test-cluster
# The end-to-end suite takes hours, so it has three parts that can be repeated separately.
faults='outage || fencing || partition || certs || uninstall'
e2e e2e-elastic 'elastic'
e2e e2e-faults "!elastic && ($faults)"
e2e e2e-features "!elastic && !($faults)"
step sources make test-sources
step rabbitmq4 make test-rabbitmq4
step console make test-console
step compose make test-compose
step sdk make test-sdk ARGS=-slow
step examples make test-examples test-celery
step monitoring make test-monitoring
step install make test-install test-image-size
step compat make compat
step upgrade make test-upgrade
step oldest-kubernetes make test-oldest-kubernetes
step helm4 make test-helm4
step microbench make microbench

table | go run ./hack/docsection "$results" nightly
make docs
echo "updated $results and its pages; the logs are in $state" >&2
if [ "${#failed[@]}" -gt 0 ]; then
	echo "✗ these steps failed: ${failed[*]}" >&2
	exit 1
fi
