# Linters by name: nothing is on because a release turned it on.
version: "2"

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

run:
  build-tags: [integration, e2e, crash, compat, cluster, prometheus, sources, browser, sdk]
  allow-serial-runners: true # wait for a run that is under way instead of failing
  timeout: 20m

linters:
  default: none
  enable:
    - asciicheck
    - bidichk
    - bodyclose
    - copyloopvar
    - depguard
    - durationcheck
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - ginkgolinter
    - gocritic
    - godoclint
    - govet
    - ineffassign
    - intrange
    - makezero
    - mirror
    - misspell
    - modernize
    - nilerr
    - nilnesserr
    - nolintlint
    - nosprintfhostport
    - predeclared
    - promlinter
    - reassign
    - revive
    - staticcheck
    - thelper
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - usetesting
    - wastedassign
    - whitespace

  settings:
    depguard:
      rules:
        api:
          list-mode: strict
          files: ["**/api/**", "!$test"]
          allow:
            - $gostd
            - k8s.io/api
            - k8s.io/apimachinery
        controllers:
          files: ["**/controllers/**"]
          deny:
            - pkg: github.com/workpulling/workpulling/sidecar
              desc: the operator talks to sidecars over the wire and shares only internal/runtimeconfig with them
        plans:
          list-mode: lax
          files: ["**/controllers/**/plan*.go", "**/controllers/**/victims*.go", "**/controllers/podbuilder/**", "**/controllers/networkpolicy/**", "!$test"]
          allow:
            - sigs.k8s.io/controller-runtime/pkg/client$ # for the type client.Object
          deny:
            - pkg: sigs.k8s.io/controller-runtime
              desc: a plan is a pure function of what was observed
            - pkg: k8s.io/client-go
              desc: a plan is a pure function of what was observed
        runtime:
          files: ["**/runtime/**", "!**/runtime/fencing/**"]
          deny:
            - pkg: k8s.io/client-go
              desc: only runtime/fencing speaks to the API server
            - pkg: sigs.k8s.io/controller-runtime
              desc: only runtime/fencing speaks to the API server
            - pkg: github.com/workpulling/workpulling/sidecar
              desc: the sidecar is built on the runtime, not the reverse
            - pkg: github.com/workpulling/workpulling/controllers
              desc: the runtime knows nothing of the operator
        machines:
          files: ["**/runtime/delivery/**", "!$test"]
          deny:
            - pkg: google.golang.org/grpc
              desc: a machine does no I/O; it takes events and returns actions
            - pkg: net
              desc: a machine does no I/O; it takes events and returns actions
            - pkg: os
              desc: a machine does no I/O; it takes events and returns actions
            - pkg: k8s.io
              desc: a machine does no I/O; it takes events and returns actions
        below-delivery:
          files: ["**/runtime/protocol/**", "**/runtime/queue/**", "**/runtime/transport/**", "**/runtime/fencing/**", "**/runtime/sharedsecret/**", "!**/runtime/queue/flowtest/**"]
          deny:
            - pkg: github.com/workpulling/workpulling/runtime/delivery
              desc: the state machines are built on this layer; shared types belong in runtime/protocol
            - pkg: github.com/workpulling/workpulling/runtime/endpoint
              desc: the endpoints are built on this layer
        tracing-sdk:
          files: ["!$test", "!**/internal/process/otlp/**", "!**/internal/runtime/tracing/tracingtest/**"]
          deny:
            - pkg: go.opentelemetry.io/otel/sdk
              desc: users of the Go API choose their own SDK; ours is in internal/process/otlp
        sidecars:
          files: ["**/sidecar/**"]
          deny:
            - pkg: github.com/workpulling/workpulling/controllers
              desc: a sidecar knows the operator only through internal/runtimeconfig
            - pkg: github.com/workpulling/workpulling/internal/operator
              desc: a sidecar knows the operator only through internal/runtimeconfig
        intake:
          files: ["**/sidecar/intake/**", "!$test"]
          deny:
            - pkg: github.com/workpulling/workpulling/sidecar/handler
              desc: the intake belongs to the producer, the handler client to the worker
        flow-controller:
          files: ["**/controllers/flow/**"]
          deny:
            - pkg: github.com/workpulling/workpulling/controllers/pool
              desc: what both controllers need belongs in internal/operator/children
        scaler:
          files: ["**/internal/app/scaler/**", "**/cmd/scaler/**"]
          deny:
            - pkg: github.com/workpulling/workpulling/sidecar
              desc: what the scaler shares with the sidecars belongs in internal/
            - pkg: github.com/workpulling/workpulling/controllers
              desc: what the scaler shares with the operator belongs in internal/scaling/autoscale
        # Each folder of internal/ is in one layer. As a prefix, internal/runtime covers internal/runtimeconfig.
        base-layer:
          list-mode: lax
          files: ["**/internal/base/**", "**/internal/runtimeconfig/**", "**/internal/scaling/**", "!$test"]
          allow:
            - github.com/workpulling/workpulling/internal/base
          deny: &other-layers
            - pkg: github.com/workpulling/workpulling
              desc: imports point down the table of layers in ARCHITECTURE.md
        runtime-layer:
          list-mode: lax
          files: ["**/runtime/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/api
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtime
            - github.com/workpulling/workpulling/runtime
          deny: *other-layers
        shared-layer:
          list-mode: lax
          files: ["**/internal/kube/**", "**/internal/process/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/api
            - github.com/workpulling/workpulling/internal/kube
            - github.com/workpulling/workpulling/internal/process
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtime
            - github.com/workpulling/workpulling/runtime
          deny: *other-layers
        operator-parts:
          list-mode: lax
          files: ["**/internal/operator/**", "!$test"]
          allow:
            - github.com/workpulling/workpulling/api
            - github.com/workpulling/workpulling/config/crd
            - github.com/workpulling/workpulling/internal/operator
            - github.com/workpulling/workpulling/internal/kube
            - github.com/workpulling/workpulling/internal/scaling
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtime
            - github.com/workpulling/workpulling/runtime
          deny: *other-layers
        producer-parts:
          list-mode: lax
          files: ["**/internal/producer/**", "!$test"]
          allow:
            - github.com/workpulling/workpulling/api
            - github.com/workpulling/workpulling/internal/producer
            - github.com/workpulling/workpulling/internal/kube
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtime
            - github.com/workpulling/workpulling/runtime
          deny: *other-layers
        worker-parts:
          list-mode: lax
          files: ["**/internal/worker/**", "!$test"]
          allow:
            - github.com/workpulling/workpulling/internal/worker
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtime
            - github.com/workpulling/workpulling/runtime
          deny: *other-layers
        source-parts:
          list-mode: lax
          files: ["**/internal/source/**", "!$test"]
          allow:
            - github.com/workpulling/workpulling/internal/source
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtime
            - github.com/workpulling/workpulling/runtime
          deny: *other-layers
        programs:
          files: ["$all", "!**/internal/app/**", "!**/cmd/**", "!**/hack/**", "!**/test/**", "!$test"]
          deny:
            - pkg: github.com/workpulling/workpulling/internal/app/
              desc: only cmd/, tests and tools import the programs
        everywhere:
          deny:
            - pkg: github.com/pkg/errors
              desc: use fmt.Errorf with %w
            - pkg: math/rand$
              desc: use math/rand/v2, injected
            - pkg: io/ioutil
              desc: deprecated

    exhaustive:
      default-signifies-exhaustive: true

    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(Now|Since|Until)$
          msg: take the time from an injected clock
        - pattern: ^time\.Sleep$
          msg: poll a condition
        - pattern: ^synctest\.Test$
          msg: use testkit.Synctest, which does not crash the race detector

    gocritic:
      enabled-tags: [diagnostic, style, performance]
      disabled-checks:
        - hugeParam # specs are values on purpose
        - initClause # a count that guards what it counted
        - importShadow
        - paramTypeCombine
        - rangeValCopy
        - unnamedResult
        - whyNoLint # nolintlint asks for the reason

    godoclint:
      default: basic

    nolintlint:
      require-explanation: true
      require-specific: true

    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
          arguments:
            - allowed-packages: [github.com/onsi/ginkgo/v2, github.com/onsi/gomega]
        - name: early-return
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: [disableStutteringCheck, disableChecksOnConstants, disableChecksOnVariables]
        - name: if-return
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: use-any
        - name: var-declaration
        - name: var-naming
          arguments: [[], [], [{skip-package-name-checks: false, extra-bad-package-names: [util, utils, common, helpers, helper, misc]}]]

    modernize:
      disable: [newexpr] # ptr.To is what readers of Kubernetes code know

    thelper:
      test: {begin: false}
      tb: {begin: false, name: false}

    staticcheck:
      checks: [all, -ST1000, -ST1022, -QF1001, -QF1008]

  exclusions:
    generated: strict
    warn-unused: false
    presets: [std-error-handling]
    rules:
      # Programs and tests measure; they decide nothing by the clock.
      - path: (^|/)(cmd|hack|test|internal/app/cli|examples/sample-app)/|runtime/simulation/cmd/|internal/testkit/|transporttest/|queuetest/|postgrestest/
        linters: [forbidigo]
        text: time\.(Now|Since|Until)
      - path: _test\.go$
        linters: [forbidigo]
        text: time\.(Now|Since|Until)
      # Examples are copied, so they import nothing internal.
      - path: ^examples/
        linters: [forbidigo]
        text: synctest\.Test
      # A fixture has parameters for the next test.
      - path: _test\.go$
        linters: [unparam]
      # A demo and a local cluster wait for other programs.
      - path: ^(hack|examples/sample-app)/
        linters: [forbidigo]
        text: time\.Sleep

formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [github.com/workpulling/workpulling]
  exclusions:
    generated: strict
