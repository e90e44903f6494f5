name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  groups:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: echo "names=$(.ci/run --list | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  ci:
    needs: groups
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.groups.outputs.names) }}
    runs-on: ubuntu-24.04
    # Without a cache, a group may first build Kubernetes or the linters.
    timeout-minutes: 120
    env:
      XDG_CACHE_HOME: /tmp/cache
      GOMODCACHE: /tmp/cache/modules
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # make compat needs the last release
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3 # for the Python SDK's tools
      - uses: actions/cache@v5
        with:
          path: /tmp/cache
          # An entry is never updated, so only a new key saves newer build results.
          key: ci-${{ matrix.group }}-${{ hashFiles('**/go.sum') }}-${{ github.sha }}
          restore-keys: |
            ci-${{ matrix.group }}-${{ hashFiles('**/go.sum') }}-
            ci-${{ matrix.group }}-
      - name: Run the group's checks as root, which the local cluster needs
        run: |
          sudo git config --system --add safe.directory '*'
          sudo env "PATH=$PATH" "XDG_CACHE_HOME=$XDG_CACHE_HOME" "GOMODCACHE=$GOMODCACHE" .ci/run ${{ matrix.group }}
      - name: Make the cache readable
        run: sudo chown -R "$USER" /tmp/cache

  # Users build from a clone, often with a newer Go than go.mod names.
  newest-go:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - run: make --keep-going try images test

  portable:
    strategy:
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    env: # as in the Makefile, so that the steps share one build cache
      CGO_ENABLED: "0"
      GOFLAGS: -trimpath -gcflags=all=-dwarf=false
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
      - run: go build .
      - if: runner.os == 'Windows'
        run: go run ./cmd/workpulling version
      - if: runner.os == 'macOS'
        run: make try
