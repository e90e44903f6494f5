# Workpulling. `make help` lists the targets.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

# Tools and the local cluster's binaries live outside the clone, keyed by what
# they are built from, so that a second clone starts warm.
CACHE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/workpulling
SHA256 := $(if $(shell command -v sha256sum),sha256sum,shasum -a 256)
KEY_OF = $(shell cat $(addprefix hack/tools/,$(1)) 2>/dev/null | $(SHA256) | cut -c1-16)
TOOLS := $(CACHE)/tools/$(call KEY_OF,go.mod go.sum)
TOOLS_BUF := $(CACHE)/tools/$(call KEY_OF,buf/go.mod buf/go.sum)
TOOLS_LINT := $(CACHE)/tools/$(call KEY_OF,lint/go.mod lint/go.sum lint/main.go)

CONTROLLER_GEN := $(TOOLS)/controller-gen
PROTOC_GEN_GO := $(TOOLS)/protoc-gen-go
PROTOC_GEN_GO_GRPC := $(TOOLS)/protoc-gen-go-grpc
GOVULNCHECK := $(TOOLS)/govulncheck
HELM := $(TOOLS)/helm
GOTESTSUM := $(TOOLS)/gotestsum
BUF := $(TOOLS_BUF)/buf
GOLANGCI_LINT := $(TOOLS_LINT)/golangci-lint
CLUSTER := bin/cluster

PROGRESS := hack/progress.sh
RESULTS_FILE := test/results/results.yaml

# hack/setup.sh puts a Go there where the machine's own is too old to fetch the one that go.mod names.
export PATH := $(CACHE)/go/bin:$(PATH)

# One way of compiling for tests, tools and images, so that they share one build cache. Only race tests need cgo.
export CGO_ENABLED := 0
# TIMEOUT ends a test program that hangs. It replaces Go's ten minutes, which some suites need in full.
TIMEOUT ?= 2h
# Compiling and linking take about a third less time without a debugger's data and with fewer garbage collections.
# The machine code is the same. Only Go's tools get that GOGC, because the sidecars size their memory by theirs.
FAST_BUILD := -gcflags=all=-dwarf=false -ldflags=-w '-toolexec=env GOGC=400'
# `make lint` vets every module with every build tag, so `go test` does not repeat that.
export GOFLAGS := -trimpath -vet=off -timeout=$(TIMEOUT) $(FAST_BUILD)
# Each spec on a cluster has its own limit, so a suite's limit only has to be out of reach.
# Ginkgo's command would turn 0 into its default of one hour.
CLUSTER_TIMEOUT ?= 24h

# Parameters.
FOCUS ?=
SKIP ?=
SEEDS ?= 1000
SEED ?=
TIME ?= 30s
DURATION ?= 1m
MINUTES ?= 2
ARGS ?=
NODES ?= 1
RELEASE ?= 0.8.0
FULL ?=
QUEUE ?=
SCRIPTS ?=
FOR ?=

##@ Start here

.PHONY: try
try: workpulling ## Run a flow on this machine, submit the files of DIR, kill a worker and check the results (needs Go only)
	@go run ./hack/try -dir "$${DIR:-.}"

# -s -w leaves out what only a debugger reads; a panic still prints its stack. `make build` keeps it.
.PHONY: workpulling
workpulling: ## Build bin/workpulling, which runs flows and their workers on this machine without a cluster
	@hack/setup.sh go
	@$(PROGRESS) "compiling workpulling" go build -ldflags "-s -w -X main.version=$$(git describe --tags --exact-match 2>/dev/null)" -o bin/workpulling ./cmd/workpulling

.PHONY: test
test: $(GOTESTSUM) ## Run the product's tests without the longest ones (needs Go only; FULL=1 runs all tests of the main module)
	@hack/setup.sh go
	@hack/build-progress.sh ./cmd/...
	@packages=$$($(if $(FULL),$(ALL_PACKAGES),$(SHIPPED_PACKAGES))); \
		$(PROGRESS) "unit tests" $(TEST_SUMMARY) $(if $(FULL),,--hide-summary skipped) --jsonfile $(TEST_RESULTS) -- \
		$(if $(FULL),,-short) -timeout 30m -p $(TESTS_AT_ONCE) $$packages
	@echo "✓ $(if $(FULL),the tests of the main module passed,the short tests passed; make test-all adds the rest)"

.PHONY: demo
demo: $(HELM) ## Run the main job on a real local Kubernetes and prove that nothing was lost
	@hack/setup.sh cluster
	@HELM=$(HELM) hack/demo/demo.sh

##@ Local cluster

.PHONY: cluster-up
cluster-up: cluster-bin ## Start the local Kubernetes (NODES=n, CLUSTER_NAME=name) and print its kubeconfig
	@hack/setup.sh cluster
	@$(CLUSTER) up --nodes $(NODES)

.PHONY: cluster-down
cluster-down: cluster-bin ## Stop the local Kubernetes (CLUSTER_NAME=name) and leave nothing behind
	@$(CLUSTER) down

.PHONY: images
images: ## Write the images for a local cluster into dist/
	@hack/images.sh

-include hack/release/release.mk
-include hack/docs-site/site.mk

##@ Test

# `make contract` needs the results of a full run, so a short run does not overwrite them.
TEST_RESULTS = bin/test-results$(if $(FULL),,-short).json
# The slowest packages start first. Most of them wait, so several packages run at once.
SLOW_TESTS := ./internal/app/cli ./runtime/delivery ./sidecar/worker ./sidecar/producer ./runtime/queue/postgres ./runtime/queue/local \
	./runtime/endpoint ./sidecar/intake ./runtime/fencing ./test/goapi ./test/promises
ALL_PACKAGES = go list -find $(SLOW_TESTS) ./...
# SLOW_TESTS adds test/goapi, which holds the tests of the root package, and test/promises.
SHIPPED_PACKAGES = go list -find $(SLOW_TESTS) $$(go list -find ./... | grep -vE '/workpulling/(examples|hack|test|runtime/simulation/cmd)(/|$$)')
TESTS_AT_ONCE = $$(($$(getconf _NPROCESSORS_ONLN) + 4))
TEST_SUMMARY := $(GOTESTSUM) --format pkgname --format-hide-empty-pkg
# Unlike plain `go test`, this names the tests that were skipped. Its argument is a module's directory.
GO_TEST_IN = $(TEST_SUMMARY) --raw-command -- go test -C $(1) -json
TEST_SEEDS ?= 500

# The benchmark's tests come last, because their brokers do not start in time on a busy machine.
.PHONY: test-all
test-all: ## Run `make test` and the rest: the long tests, the charts, the tools and a short run of the simulator
	@$(MAKE) test FULL=1
	@$(MAKE) test-modules
	@$(MAKE) test-benchmarks
	@echo "✓ all tests passed"

.PHONY: slowest-tests
slowest-tests: $(GOTESTSUM) ## List the tests that took longest in the last `make test`
	@$(GOTESTSUM) tool slowest --jsonfile $(TEST_RESULTS) --threshold 2s

.PHONY: test-modules
test-modules: $(GOTESTSUM)
	@$(PROGRESS) "chart tests" $(call GO_TEST_IN,test/helm) -count=1 ./...
	@$(PROGRESS) "GitOps tests" $(call GO_TEST_IN,test/gitops) -count=1 ./...
	@$(PROGRESS) "tests of the alerts" $(call GO_TEST_IN,hack/tools/alerts) ./...
	@$(PROGRESS) "tests of the release tool" $(call GO_TEST_IN,hack/release) .
	@$(PROGRESS) "tests of the cluster command" $(call GO_TEST_IN,hack/cluster) ./internal/...
	@$(PROGRESS) "tests of the elastic benchmark" $(call GO_TEST_IN,test/elastic) ./...
	$(if $(TEST_SEEDS),@$(MAKE) sim SEEDS=$(TEST_SEEDS))

.PHONY: test-benchmarks
test-benchmarks: $(GOTESTSUM)
	@$(PROGRESS) "tests of the benchmark" $(call GO_TEST_IN,test/bench) ./...
	@$(MAKE) bench-smoke

.PHONY: test-sources
test-sources: ## Test each job source against its broker, and kill all parts under load (FOCUS=regexp)
	@hack/setup.sh go postgres brokers
	@go build -o bin/ ./cmd/source ./cmd/workpulling
	@$(PROGRESS) "building NATS" go build -C test/bench -o $(abspath bin/nats-server) github.com/nats-io/nats-server/v2
	@WORKPULLING_SOURCE_BIN=$(abspath bin/source) WORKPULLING_REQUIRE_POSTGRES=1 $(PROGRESS) "source tests" \
		go test -v -tags sources -count=1 -parallel 10 ./test/sources -run '$(or $(FOCUS),.)'

.PHONY: test-rabbitmq4
test-rabbitmq4: ## Run RabbitMQ's part of test-sources against RabbitMQ 4 (FOCUS=regexp; needs micromamba or conda)
	@binaries=$$(hack/conda-tool.sh rabbitmq-server=4.2.5); \
		WORKPULLING_RABBITMQ_BINARIES=$$binaries $(MAKE) test-sources FOCUS='$(or $(FOCUS),RabbitMQ)'

.PHONY: test-memory
test-memory: ## Run the sidecars at extreme settings under real memory limits, as root (FOCUS=regexp, such as Limit/128MiB/window)
	@hack/setup.sh go postgres
	@WORKPULLING_REQUIRE_POSTGRES=1 $(PROGRESS) "memory tests" \
		go test -v -tags crash -count=1 -timeout 0 $(ARGS) ./test/memory -run '$(or $(FOCUS),.)'

.PHONY: test-console
test-console: workpulling $(GOTESTSUM) ## Test the web console in Chromium against a real run (FOCUS=regexp)
	@hack/setup.sh browser
	@$(PROGRESS) "console tests" $(call GO_TEST_IN,test/console) -tags browser -count=1 -run '$(FOCUS)' . $(ARGS)

.PHONY: test-compose
test-compose: workpulling ## Stop, upgrade, kill and recreate the Compose example on Podman (needs root, and micromamba or conda)
	@hack/setup.sh compose
	@$(PROGRESS) "Compose tests" test/compose/with-podman.sh test/compose/test.sh

# The SDKs' tools come from conda-forge and npm. SDK_PATH is a shell word.
SDK_PATH = PATH="$$(hack/conda-tool.sh sdk/conda-packages.txt):$$PATH"

sdk/node_modules: sdk/package-lock.json
	@hack/setup.sh sdk
	@$(PROGRESS) "installing the SDK's npm packages" npm ci --prefix sdk --ignore-scripts --loglevel=error --no-audit --no-fund
	@touch $@

.PHONY: build-sdk
build-sdk: sdk/node_modules
	@npm run --silent --prefix sdk/typescript build

.PHONY: test-sdk
test-sdk: workpulling build-sdk $(GOTESTSUM) ## Test both SDKs against a real run, and install their packages (FOCUS=regexp; needs Node.js and micromamba or conda)
	@hack/setup.sh postgres
	$(if $(FOCUS),,@$(MAKE) --no-print-directory --jobs 2 test-sdk-oldest-python test-sdk-newest-python test-sdk-node)
	@$(SDK_PATH) $(PROGRESS) "SDK scenarios" $(call GO_TEST_IN,.) -tags sdk -count=1 -parallel 8 -run '$(FOCUS)' ./test/sdk $(ARGS)

PYTEST_SDK = binaries=$$(hack/conda-tool.sh $(1)); PATH="$$binaries:$$PATH" PYTHONPATH=sdk/python/src pytest --quiet -ra sdk/python/tests

.PHONY: test-sdk-oldest-python test-sdk-newest-python test-sdk-node
test-sdk-oldest-python:
	@$(call PYTEST_SDK,sdk/conda-packages.txt)
test-sdk-newest-python:
	@$(call PYTEST_SDK,sdk/conda-packages-newest.txt)
test-sdk-node:
	@npm test --silent --prefix sdk

.PHONY: test-celery
test-celery: workpulling ## Test the Celery transport with each pool, faults and remote control, also on the oldest Celery (FOCUS=expression of pytest -k; needs micromamba or conda)
	@export WORKPULLING_LONG_CELERY=1; $(call PYTEST_SDK,sdk/conda-packages.txt)/celery_transport -k '$(FOCUS)'
	@export WORKPULLING_LONG_CELERY=1; $(call PYTEST_SDK,sdk/conda-packages-oldest-celery.txt)/celery_transport -k '$(FOCUS)'

# The examples in Python that test/examples runs.
EXAMPLES = $(wildcard $(addprefix examples/,bucket celery llm-batch pipeline))

.PHONY: test-examples
test-examples: workpulling ## Type-check the Celery, LLM batch, bucket and pipeline examples, and follow their guides (FOCUS=expression of pytest -k; needs micromamba or conda)
	@hack/setup.sh postgres
	@binaries=$$(hack/conda-tool.sh test/examples/conda-packages.txt); export PATH="$$binaries:$$PATH"; \
		$(if $(FOCUS),,for example in $(EXAMPLES); do mypy --config-file test/examples/mypy.ini $$example; done;) \
		$(PROGRESS) "tests of the examples" pytest --quiet -ra -k '$(FOCUS)' test/examples $(ARGS)

.PHONY: test-monitoring
test-monitoring: ## Provoke the job alerts and run the dashboard's queries with a real Prometheus
	@hack/setup.sh go prometheus
	@$(PROGRESS) "monitoring tests" go test -C hack/tools/alerts -tags prometheus -count=1 ./...

# The state machines, their simulator, the sizing rule and the manifest reader start no goroutine,
# and the CLI's tests run other packages' code in child processes. Of the operator, the parts below the reconcilers are tested.
OPERATOR_PARTS := $(addprefix ./controllers/,certs children disruption flowstats internal/... metrics panics workercontrol)
RACE_TESTS = $$(hack/concurrent-packages.sh $(SLOW_TESTS) . ./test/goapi ./runtime/... ./sidecar/... ./internal/... $(OPERATOR_PARTS) | grep -vE '/runtime/(delivery|simulation)|/internal/scaling/sizing|/internal/app/(standalone/manifest|cli)$$')

.PHONY: test-race
test-race: $(GOTESTSUM) ## Run the tests of the concurrent parts under the race detector (QUICK=1 without the longest, SKIP=regexp of tests; needs a C compiler)
	@hack/setup.sh race
	@$(PROGRESS) "race tests" env CGO_ENABLED=1 WORKPULLING_QUICK_RACE=$(QUICK) $(TEST_SUMMARY) -- -race -skip '$(SKIP)' -p $(TESTS_AT_ONCE) $(RACE_TESTS)

# The specs mostly wait, so they run in several processes. Each process of the operator's suite needs a control plane of its own.
GINKGO = go tool ginkgo run --silence-skips
INTEGRATION_PROCS ?= $(if $(WORKPULLING_TEST_KUBECONFIG),1,4)
E2E_PROCS ?= 1
# The suites that a FOCUS chooses from; one that it leaves empty passes, so both are asked before.
INTEGRATION_SPECS := ./test/integration/api ./test/integration/operator

.PHONY: test-integration
test-integration: cluster-bin $(GOTESTSUM) ## Run the integration tests against a real control plane (FOCUS=regexp of specs, SKIP=regexp of tests)
	@hack/setup.sh go
	$(if $(FOCUS),,@WORKPULLING_CLUSTER_BIN=$(abspath $(CLUSTER)) $(PROGRESS) "integration tests" \
		$(call GO_TEST_IN,.) -tags integration -count=1 -skip '$(SKIP)' $$(go list -tags integration ./test/integration/storm ./test/integration/... | grep -v '/operator$$'))
	$(if $(FOCUS),@chosen=$$(go test -v -tags integration -count=1 $(INTEGRATION_SPECS) -ginkgo.dry-run -ginkgo.no-color -ginkgo.focus='$(FOCUS)'); \
		grep -qE 'Ran [1-9][0-9]* of ' <<<"$$chosen" || { echo "no spec of test/integration matches FOCUS=$(FOCUS)" >&2; exit 2; })
	@WORKPULLING_CLUSTER_BIN=$(abspath $(CLUSTER)) $(PROGRESS) "integration specs" $(GINKGO) --timeout $(TIMEOUT) --tags integration \
		$(if $(FOCUS),--focus '$(FOCUS)' $(INTEGRATION_SPECS),--procs $(INTEGRATION_PROCS) ./test/integration/operator)

.PHONY: test-cluster
test-cluster: cluster-bin ## Run the local cluster's own tests: two nodes, partition, and starts that are killed half way
	@hack/setup.sh cluster
	@cd hack/cluster && $(abspath $(PROGRESS)) "cluster tests" go test -tags cluster -count=1 ./e2e

.PHONY: test-e2e
test-e2e: cluster-bin $(HELM) ## Run the end-to-end tests on a real local Kubernetes (FOCUS=smoke, or any label filter; E2E_PROCS=n)
	@hack/setup.sh cluster postgres $(if $(FOCUS),$(if $(findstring sources,$(FOCUS)),brokers) $(if $(findstring proxy,$(FOCUS)),nginx),brokers nginx)
	@WORKPULLING_CLUSTER_BIN=$(abspath $(CLUSTER)) HELM=$(HELM) $(PROGRESS) "end-to-end tests" \
		$(GINKGO) --timeout $(CLUSTER_TIMEOUT) --tags e2e --procs $(E2E_PROCS) --fail-on-empty $(if $(FOCUS),--label-filter '$(FOCUS)') ./test/e2e

.PHONY: test-upgrade
test-upgrade: cluster-bin $(HELM) ## Upgrade from the last release, under load on a real local Kubernetes (FOCUS=release, history, app, recipes or charts)
	@hack/setup.sh cluster postgres registry buildah
	@release=$$(hack/released.sh $(RELEASE)); \
		WORKPULLING_CLUSTER_BIN=$(abspath $(CLUSTER)) HELM=$(HELM) WORKPULLING_REQUIRE_POSTGRES=1 $(PROGRESS) "upgrade tests" \
		go test -v -tags e2e -count=1 -timeout 0 ./test/upgrade -ginkgo.v -ginkgo.timeout=$(CLUSTER_TIMEOUT) -ginkgo.fail-on-empty -ginkgo.label-filter='$(FOCUS)' -release="$$release" $(ARGS)

.PHONY: test-oldest-kubernetes
test-oldest-kubernetes: ## Run the integration tests on the oldest supported Kubernetes (needs micromamba or conda)
	@binaries=$$(hack/conda-tool.sh kubernetes-server=1.33.4); \
		WORKPULLING_KUBE_BINARIES=$$binaries $(MAKE) test-integration SKIP=TestAThousandWorkers

.PHONY: test-helm4
test-helm4: ## Lint the charts and run the upgrade tests with Helm 4 (needs micromamba or conda)
	@binaries=$$(hack/conda-tool.sh kubernetes-helm=4.2.0); $(MAKE) chart-lint test-upgrade HELM="$$binaries/helm"

.PHONY: crash
crash: cluster-bin ## Kill the real sidecars under load and prove that nothing was lost (DURATION=10m for each load test, SEED=k to replay, FOCUS=regexp, RESULTS=file)
	@hack/setup.sh go postgres
	$(if $(FOCUS),@chosen=$$(go test -tags crash ./test/crash -list '$(firstword $(subst /, ,$(FOCUS)))'); \
		grep -q '^Test' <<<"$$chosen" || { echo "no test of test/crash matches FOCUS=$(FOCUS)" >&2; exit 2; })
	@WORKPULLING_CLUSTER_BIN=$(abspath $(CLUSTER)) WORKPULLING_REQUIRE_POSTGRES=1 $(PROGRESS) "crash tests" \
		go test -v -tags crash -count=1 -timeout 0 ./test/crash -run '$(or $(FOCUS),.)' -args -length=$(DURATION) \
		$(if $(SEED),-seed=$(SEED)) $(if $(RESULTS),-results=$(abspath $(RESULTS)))

.PHONY: chaos
chaos: cluster-bin $(HELM) ## Break a real local Kubernetes for MINUTES=n under load and report what became of the jobs (SEED=k to replay, NODES=n, RESULTS=file, ARGS=-h)
	@hack/setup.sh cluster postgres
	@$(PROGRESS) "building the chaos runner" go build -o bin/chaos ./test/chaos/cmd/chaos
	@$(PROGRESS) "building its app" go build -o bin/chaos-app ./test/chaos/cmd/app
	@WORKPULLING_CLUSTER_BIN=$(abspath $(CLUSTER)) HELM=$(HELM) NODES=$(if $(filter command line environment,$(origin NODES)),$(NODES),3) \
		bin/chaos -minutes $(MINUTES) $(if $(SEED),-seed $(SEED)) $(if $(RESULTS),-results $(RESULTS)) $(ARGS)

.PHONY: sim
sim: ## Run the simulator (SEEDS=n, or SEED=k to replay one)
	@go run ./runtime/simulation/cmd/sim -seeds $(SEEDS) $(if $(SEED),-seed $(SEED))

.PHONY: promises
promises: ## Play random scripts against the promises about jobs (QUEUE=memory, local or postgres; SCRIPTS=n, FOR=10m, or SEED=k to replay one; FOCUS=regexp)
	@hack/setup.sh go $(if $(filter memory local,$(QUEUE)),,postgres)
	@WORKPULLING_REQUIRE_POSTGRES=1 $(PROGRESS) "promises" go test -v -count=1 -timeout 0 ./test/promises -run 'TestPromisesHold/$(QUEUE)' -args \
		$(if $(SCRIPTS),-scripts=$(SCRIPTS)) $(if $(FOR),-duration=$(FOR)) $(if $(SEED),-seed=$(SEED)) -promise='$(FOCUS)' $(ARGS)

.PHONY: contract
contract: ## Check hack/contract/README.md: every id is there, every test that is named exists and passes (RESULTS=file of an earlier `make test-all`)
	$(if $(RESULTS),,@hack/setup.sh go postgres; WORKPULLING_REQUIRE_POSTGRES=1 $(MAKE) test FULL=1)
	@go run ./hack/contract -results $(or $(RESULTS),bin/test-results.json)

.PHONY: sweep
sweep: ## Run SEEDS more seeds of the simulator and record them in test/results
	@go run ./runtime/simulation/cmd/sim -seeds $(SEEDS) -record $(RESULTS_FILE) -commit $$(git rev-parse --short=12 HEAD)

.PHONY: mutants
mutants: ## Plant deliberate bugs in copies of the machines and see that each is found (N=n for some of them, ONLY=nnn,nnn, RECORD=1)
	@go run ./runtime/simulation/cmd/mutants $(if $(N),-n $(N)) $(if $(ONLY),-only $(ONLY)) \
		$(if $(RECORD),-record $(RESULTS_FILE) -commit $$(git rev-parse --short=12 HEAD))

.PHONY: fuzz
fuzz: ## Run every fuzzer in turn (TIME=30s for each, FOCUS=regexp, RECORD=1)
	@TIME=$(TIME) FOCUS='$(FOCUS)' RECORD=$(RECORD) hack/fuzz.sh

.PHONY: nightly
nightly: ## Run every test in full and update test/results (STEPS=regexp; resumes after an interruption)
	@hack/nightly.sh

##@ Benchmarks

.PHONY: bench
bench: ## Measure this beside its peers in one run and update test/results (ARGS='-only regexp …' for some rows, printed only; ARGS=-h)
	@hack/setup.sh go
	@$(PROGRESS) "building the benchmark" go build -C test/bench -o $(abspath bin/bench) .
	@binaries=$$(hack/conda-tool.sh rabbitmq-server=4.2.5); WORKPULLING_RABBITMQ_BINARIES=$$binaries bin/bench $(or $(ARGS),-explain -write $(RESULTS_FILE))

.PHONY: bench-smoke
bench-smoke: ## See that the benchmark works, with the rows that need no server (2 s of load)
	@$(PROGRESS) "smoke run of the benchmark" go run -C test/bench . -only '^(inprocess|direct)-memory/flood/256B/4w$$' \
		-runs 1 -warm 0.2 -seconds 0.8

.PHONY: bench-operator
bench-operator: cluster-bin ## Measure the operator with a thousand workers on a real API server (ARGS='-flows=1000 -namespaces=20 -deployments -patience=10m' for ten thousand, and Deployments)
	@hack/setup.sh go
	@WORKPULLING_CLUSTER_BIN=$(abspath $(CLUSTER)) go test -tags integration -count=1 -v -timeout 0 ./test/integration/scale \
		-run TestAThousandWorkers -args $(ARGS)

.PHONY: bench-elastic
bench-elastic: workpulling cluster-bin $(HELM) ## Compare a pool with Deployments and Jobs, and update test/results (SCENARIO=elastic, slow-start, broken-worker or start; ARGS=-h; with ARGS, printed only)
	@hack/setup.sh cluster brokers
	@$(PROGRESS) "building the elastic benchmark" go build -C test/elastic -o $(abspath bin/elastic) .
	@$(PROGRESS) "building its worker" go build -C test/elastic -o $(abspath bin/elastic-worker) ./worker
	@for scenario in $(or $(SCENARIO),elastic $(if $(ARGS),,slow-start broken-worker start)); do \
		WORKPULLING_CLUSTER_BIN=$(abspath $(CLUSTER)) HELM=$(HELM) bin/elastic -scenario $$scenario $(or $(ARGS),-write $(RESULTS_FILE)); \
	done

.PHONY: bench-console
bench-console: workpulling ## Measure the console's pages over a million jobs, and its cost to the flow (ARGS='-jobs n -rounds n')
	@go test -C test/console -tags browser -timeout 0 -run '^$$' -bench . -benchtime 1x . $(ARGS)

.PHONY: bench-sdk
bench-sdk: workpulling build-sdk ## Compare the SDKs with Celery and BullMQ (ARGS=-h)
	@hack/setup.sh bench
	@$(SDK_PATH) python3 sdk/bench/bench.py $(ARGS)

.PHONY: bench-limits
bench-limits: workpulling build-sdk ## Compare unique jobs and a task's rate with BullMQ's deduplication and limiter (ARGS=-h)
	@hack/setup.sh bench
	@$(SDK_PATH) python3 sdk/bench/limits.py $(ARGS)

.PHONY: bench-features
bench-features: workpulling build-sdk ## Time the recipes' features and the lists through each interface, and update test/results (ARGS='-only Go,CLI' is printed only)
	@hack/setup.sh postgres
	@PATH="$$(hack/conda-tool.sh sdk/conda-packages-newest.txt):$$PATH" WORKPULLING_REQUIRE_POSTGRES=1 \
		go test -C test/bench -run '^$$' -bench . -benchtime 1x -timeout 30m ./features $(or $(ARGS),-write $(abspath $(RESULTS_FILE)))

.PHONY: bench-unique
bench-unique: ## Compare unique submissions on PostgreSQL with River's (ARGS='-callers n -calls n -rounds n')
	@hack/setup.sh postgres
	@go test -C test/bench -run '^$$' -bench . -benchtime 1x ./unique $(ARGS)

.PHONY: bench-transactions
bench-transactions: workpulling ## Compare the time from a commit to its job's start, and the idle cost, with River's
	@hack/setup.sh postgres
	@go test -C test/bench -run '^$$' -bench . -benchtime 1x -timeout 30m ./transactions

.PHONY: bench-sizing
bench-sizing: ## Compare wait targets with the best HPA settings in simulation, and draw bin/sizing.svg (ARGS='-jobs /path/to/jobs.csv -seed n')
	@mkdir -p bin
	@go test -C internal/scaling/sizing -timeout 0 -run '^$$' -bench AgainstHPA -benchtime 1x -plot $(abspath bin/sizing.svg) $(ARGS)

.PHONY: microbench
microbench: ## Run the benchmarks of single packages
	@go test -run '^$$' -bench . -benchmem ./runtime/... ./sidecar/...

##@ Develop

.PHONY: build
build: export GOFLAGS := -trimpath
build: ## Build the binaries into bin/, with the data that a debugger needs
	@hack/build-progress.sh ./cmd/...
	@go build -o bin/ ./cmd/...

.PHONY: fmt
fmt: $(GOLANGCI_LINT) ## Format the code
	@$(GOLANGCI_LINT) fmt

.PHONY: update-modules
update-modules: ## Update the dependencies of the main module and of those that follow it (ARGS='module@version …' for some)
	@hack/update-modules.sh $(ARGS)

.PHONY: generate
generate: $(CONTROLLER_GEN) ## Generate deepcopy functions
	@$(CONTROLLER_GEN) object paths=./api/...

.PHONY: manifests
manifests: $(CONTROLLER_GEN) ## Generate CRDs and roles
	@CONTROLLER_GEN=$(CONTROLLER_GEN) hack/manifests.sh

.PHONY: proto
proto: $(BUF) $(PROTOC_GEN_GO) $(PROTOC_GEN_GO_GRPC) ## Generate the wire schema's code
	@PATH="$(TOOLS):$$PATH" $(BUF) generate
	@PATH="$(TOOLS):$$PATH" $(BUF) generate --template buf.gen.keda.yaml
	@$(BUF) build --path runtime/protocol/app --as-file-descriptor-set --exclude-source-info -o examples/python-grpc/app.binpb

.PHONY: docs
docs: ## Generate the reference docs, and fill in the figures of test/results
	@go run ./hack/refdoc
	@go run ./runtime/simulation/cmd/sim -classes test/README.md

##@ Check

.PHONY: verify
verify: ## Regenerate everything, run every check, and demand a clean tree
	@hack/verify.sh

.PHONY: compat
compat: $(BUF) $(GOTESTSUM) sdk/node_modules ## Check the stored data of every release, and the documented names and SDKs of the last
	@hack/setup.sh go postgres
	@$(SDK_PATH) BUF=$(BUF) TEST_SUMMARY='$(TEST_SUMMARY)' hack/compat.sh check $(RELEASE)

.PHONY: compat-sample
compat-sample: $(GOTESTSUM) sdk/node_modules ## Record the stored data of a release for `make compat` (RELEASE=version)
	@hack/setup.sh go postgres
	@$(SDK_PATH) TEST_SUMMARY='$(TEST_SUMMARY)' hack/compat.sh record $(RELEASE)

# hack/tools/keda has no code to lint.
MODULES = . $(patsubst %/go.mod,%,$(shell find hack test -name go.mod -not -path '*/testdata/*' -not -path 'hack/tools/keda/*' | sort))

.PHONY: lint
lint: $(GOLANGCI_LINT) ## Lint every Go module (MODULES='dir …' for some)
	@status=0; for module in $(MODULES); do \
		(cd $$module && $(abspath $(PROGRESS)) "golangci-lint in $$module" $(GOLANGCI_LINT) run --config $(CURDIR)/.golangci.yml) || status=1; \
	done; exit $$status

.PHONY: vet-darwin
vet-darwin: ## Check that the CLI, `make try` and the tests of `make test` compile for macOS, and vet them
	@packages=$$($(SHIPPED_PACKAGES)); $(PROGRESS) "vetting for macOS" go run ./hack/crossvet -os darwin ./hack/try $$packages

RUFF_PATHS = sdk examples/compose examples/ocr $(EXAMPLES) test/examples

.PHONY: lint-sdk
lint-sdk: build-sdk ## Check the SDKs, their tests and the Python examples with ruff, mypy, Prettier, ESLint and tsc
	@export $(SDK_PATH); ruff format --quiet --check $(RUFF_PATHS); ruff check --quiet $(RUFF_PATHS); \
		mypy --strict sdk/python/src sdk/scenarios sdk/bench sdk/compat; MYPYPATH=sdk/python/src mypy --strict examples/ocr
	@npm run --silent --prefix sdk lint

.PHONY: lint-api
lint-api: $(GOLANGCI_LINT) ## Lint the API types by the Kubernetes API conventions
	@$(PROGRESS) "API lint" $(GOLANGCI_LINT) run --config .golangci-api.yml ./api/...

.PHONY: proto-lint
proto-lint: $(BUF) ## Lint the wire schema
	@$(BUF) lint

.PHONY: chart-lint
chart-lint: $(HELM) ## Lint and render the charts
	@HELM=$(HELM) hack/chart-lint.sh

.PHONY: vuln
vuln: $(GOVULNCHECK) ## Look for known vulnerabilities in what the binaries call
	@$(GOVULNCHECK) ./cmd/...

##@ Tools

.PHONY: install-tools
install-tools: $(CONTROLLER_GEN) $(PROTOC_GEN_GO) $(PROTOC_GEN_GO_GRPC) $(GOTESTSUM) $(HELM) $(BUF) $(GOLANGCI_LINT) ## Build the pinned tools into the cache

.PHONY: helm
helm: $(HELM) ## Build the pinned helm and print its path
	@echo $(HELM)

$(TOOLS)/controller-gen: PKG = sigs.k8s.io/controller-tools/cmd/controller-gen
$(TOOLS)/protoc-gen-go: PKG = google.golang.org/protobuf/cmd/protoc-gen-go
$(TOOLS)/protoc-gen-go-grpc: PKG = google.golang.org/grpc/cmd/protoc-gen-go-grpc
$(TOOLS)/govulncheck: PKG = golang.org/x/vuln/cmd/govulncheck
$(TOOLS)/gotestsum: PKG = gotest.tools/gotestsum
$(TOOLS)/helm: PKG = helm.sh/helm/v3/cmd/helm
$(TOOLS)/%:
	@hack/setup.sh go
	@$(PROGRESS) "building $*" go build -C hack/tools -trimpath -o $@ $(PKG)

$(BUF):
	@hack/setup.sh go
	@$(PROGRESS) "building buf" go build -C hack/tools/buf -trimpath -o $@ github.com/bufbuild/buf/cmd/buf

$(GOLANGCI_LINT):
	@hack/setup.sh go
	@$(PROGRESS) "building golangci-lint (a few minutes the first time)" go build -C hack/tools/lint -trimpath -o $@ .

.PHONY: cluster-bin
cluster-bin:
	@hack/setup.sh go
	@$(PROGRESS) "building the cluster command" go build -C hack/cluster -trimpath -o $(abspath $(CLUSTER)) ./cmd/cluster

.PHONY: help
help: ## Show this help
	@awk 'BEGIN {FS = ":.*## "} \
		/^##@/ {printf "\n%s\n", substr($$0, 5)} \
		/^[a-zA-Z0-9_-]+:.*## / {printf "  make %-18s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
	@echo
