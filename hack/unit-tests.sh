#!/usr/bin/env bash
# unit-tests.sh short|long runs one of two sets of the main module's tests. The long set has the
# tests that call testkit.Long or testkit.LongPackage, and the packages that are not the product. The
# short set is everything else, so each test is in exactly one.
# With LINK_ONCE=1, the tests that call testkit.Long move to the short set, so that no package is linked twice.
# The long set also joins the results of both in bin/test-results.json, for `make contract`.
# The Makefile sets TEST_SUMMARY and SLOW_TESTS, and adds flags of `go test`.
#
# unit-tests.sh packages prints the packages of the short set.
set -euo pipefail

cd "$(dirname "$0")/.."
read -ra summary <<<"${TEST_SUMMARY:-}"

is_long_package() {
	case $1/ in
	./test/goapi/) false ;;
	./examples/* | ./hack/* | ./test/* | ./runtime/simulation/cmd/*) true ;;
	*) grep -qs '^[[:space:]]*testkit\.LongPackage()' "$1"/*_test.go ;;
	esac
}

module=$(go list -m)
# shellcheck disable=SC2086 # a list of packages
all=$(go list -find ${SLOW_TESTS:-} ./...)
packages=() long_packages=()
for package in $all; do
	dir=.${package#"$module"}
	if is_long_package "$dir"; then
		long_packages+=("$dir")
	else
		packages+=("$dir")
	fi
done

# The names come from the source, so that neither set starts the other's tests only to skip them.
# A name counts for every package.
long_names=$(find "${packages[@]}" -maxdepth 1 -name '*_test.go' -exec awk -F '[ (]' '
	/^func / { name = $2 }
	/^\t+testkit\.Long\(/ {
		if (/^\t\t/ || name !~ /^(Test|Fuzz)/) {
			print FILENAME ":" FNR ": move testkit.Long to the start of the top-level test" > "/dev/stderr"
			exit 1
		}
		print name
	}' {} + | sort -u | paste -sd'|' -)

[ -z "${LINK_ONCE:-}" ] || long_names=

# run NAME ARGUMENTS… runs `go test`, and writes bin/test-results-NAME.json.
run() {
	local results=bin/test-results-$1.json
	shift
	rm -f "$results" bin/test-results.json
	"${summary[@]}" --jsonfile "$results" -- "$@"
}

part=$1
shift
case $part in
packages)
	printf '%s\n' "${packages[@]}"
	;;
short)
	run short -skip "^($long_names)\$" "$@" "${packages[@]}"
	;;
long)
	status=0
	run long-packages "$@" "${long_packages[@]}" &
	: >bin/test-results-long-names.json
	if [ -n "$long_names" ]; then
		with_long_tests=() # the other packages need not be linked
		for dir in "${packages[@]}"; do
			if grep -qsE "^func ($long_names)\(" "$dir"/*_test.go; then
				with_long_tests+=("$dir")
			fi
		done
		run long-names -run "^($long_names)\$" "$@" "${with_long_tests[@]}" || status=1
	fi
	wait $! || status=1
	cat bin/test-results-{short,long-packages,long-names}.json >bin/test-results.json
	exit "$status"
	;;
*)
	echo "usage: $0 packages|short|long [flags of go test]" >&2
	exit 2
	;;
esac
