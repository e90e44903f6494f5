#!/usr/bin/env bash
# Builds the images and writes them into dist/ as archives that `cluster load-image`, `docker load` and `ctr images import`
# read: workpulling.tar, with the operator's and the sidecar's image, and sample-app.tar.
# dist/images.env holds their names.
#
#   TAG=...    tag of the operator and the app; default: git's description of a clean tree, else dev-<hash of the images>
#   BASE=...   base image; default: none
#   GOARCH=... architecture; default: that of this machine
set -euo pipefail
cd "$(dirname "$0")/.."

arch=$(go env GOARCH)
unset GOARCH # the tool itself runs on this machine
exec go run -C hack/release . images -arch "$arch" -tag "${TAG:-}" -base "${BASE:-}"
