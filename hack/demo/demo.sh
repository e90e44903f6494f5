#!/usr/bin/env bash
# Runs the main job on a real Kubernetes: the local one of `make cluster-up`, which it starts, or the one of
# $WORKPULLING_TEST_KUBECONFIG; see prepare.sh. DOCUMENTS=n says how many documents (6000).
set -euo pipefail
cd "$(dirname "$0")/../.."

start=$SECONDS
prepared=$(hack/demo/prepare.sh)
while IFS='=' read -r name value; do
  export "$name=$value"
done <<<"$prepared"
WORKPULLING_TEST_KUBECONFIG=$KUBECONFIG go run ./hack/demo -documents "${DOCUMENTS:-6000}"
printf '\nAll of it took %d s.\n' $((SECONDS - start))
