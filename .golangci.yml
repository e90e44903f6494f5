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
        api-server:
          files: ["**/runtime/**", "!**/runtime/fencing/**"]
          deny:
            - pkg: k8s.io/client-go
              desc: only runtime/fencing speaks to the API server
            - pkg: sigs.k8s.io/controller-runtime
              desc: only runtime/fencing speaks to the API server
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
        tracing-sdk:
          files: ["!$test", "!**/internal/process/otlp/**", "!**/runtime/tracing/tracingtest/**"]
          deny:
            - pkg: go.opentelemetry.io/otel/sdk
              desc: users of the Go API choose their own SDK; ours is in internal/process/otlp
        intake:
          files: ["**/sidecar/intake/**", "!$test"]
          deny:
            - pkg: github.com/workpulling/workpulling/sidecar/handler
              desc: the intake belongs to the producer, the handler client to the worker
        flow-controller:
          files: ["**/controllers/flow/**"]
          deny:
            - pkg: github.com/workpulling/workpulling/controllers/pool
              desc: what both controllers need belongs in controllers/children
        scaler:
          list-mode: lax
          files: ["**/internal/app/scaler/**", "**/cmd/scaler/**"]
          allow:
            - github.com/workpulling/workpulling/controllers/flowstats # for the operator's end of the feed
          deny:
            - pkg: github.com/workpulling/workpulling/sidecar
              desc: what the scaler shares with the sidecars belongs in internal/
            - pkg: github.com/workpulling/workpulling/controllers
              desc: what the scaler shares with the operator belongs in internal/scaling/autoscale
        # These rules follow the table of layers in ARCHITECTURE.md, from the bottom. Tests and their helpers are exempt.
        helpers:
          list-mode: lax
          files: ["**/internal/base/**", "**/internal/runtimeconfig/**", "**/internal/scaling/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/internal/base
          deny: &higher-layers
            - pkg: github.com/workpulling/workpulling
              desc: imports point down the table of layers in ARCHITECTURE.md
        types:
          list-mode: lax
          files: ["**/runtime/protocol/**", "**/runtime/queue/*", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtimeconfig
            - github.com/workpulling/workpulling/runtime/protocol
          deny: *higher-layers
        runtime-parts:
          list-mode: lax
          files: ["**/runtime/**", "!**/runtime/{protocol,queue,transport,fencing,sharedsecret,delivery,simulation,endpoint,jobs}/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtimeconfig
            - github.com/workpulling/workpulling/runtime/protocol
            - github.com/workpulling/workpulling/runtime/queue$
            - github.com/workpulling/workpulling/runtime/backup
            - github.com/workpulling/workpulling/runtime/batches
            - github.com/workpulling/workpulling/runtime/drainnotice
            - github.com/workpulling/workpulling/runtime/internal
            - github.com/workpulling/workpulling/runtime/jobid
            - github.com/workpulling/workpulling/runtime/jobjson
            - github.com/workpulling/workpulling/runtime/occurrences
            - github.com/workpulling/workpulling/runtime/redact
            - github.com/workpulling/workpulling/runtime/settings
            - github.com/workpulling/workpulling/runtime/store
            - github.com/workpulling/workpulling/runtime/tasks
            - github.com/workpulling/workpulling/runtime/tracing
            - github.com/workpulling/workpulling/runtime/traffic
            - github.com/workpulling/workpulling/runtime/waits
          deny: *higher-layers
        queues-and-transport:
          list-mode: lax
          files: ["**/runtime/queue/*/**", "**/runtime/{transport,fencing,sharedsecret}/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/api
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtimeconfig
            - github.com/workpulling/workpulling/runtime/protocol
            - github.com/workpulling/workpulling/runtime/queue
            - github.com/workpulling/workpulling/runtime/transport
            - github.com/workpulling/workpulling/runtime/internal
            - github.com/workpulling/workpulling/runtime/jobid
            - github.com/workpulling/workpulling/runtime/store
            - github.com/workpulling/workpulling/runtime/traffic
          deny: *higher-layers
        state-machines:
          list-mode: lax
          files: ["**/runtime/delivery/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtimeconfig
            - github.com/workpulling/workpulling/runtime/protocol
            - github.com/workpulling/workpulling/runtime/queue$
            - github.com/workpulling/workpulling/runtime/delivery
            - github.com/workpulling/workpulling/runtime/settings
            - github.com/workpulling/workpulling/runtime/tasks
            - github.com/workpulling/workpulling/runtime/waits
          deny: *higher-layers
        host:
          files: ["**/runtime/{endpoint,simulation}/**", "!**/*test/*", "!$test"]
          deny:
            - pkg: github.com/workpulling/workpulling/runtime/jobs
              desc: imports point down the table of layers in ARCHITECTURE.md
        runtime:
          list-mode: lax
          files: ["**/runtime/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/api
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtimeconfig
            - github.com/workpulling/workpulling/runtime
          deny: *higher-layers
        shared-by-roles:
          list-mode: lax
          files: ["**/internal/kube/**", "**/internal/process/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/api
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtimeconfig
            - github.com/workpulling/workpulling/internal/kube
            - github.com/workpulling/workpulling/internal/process
            - github.com/workpulling/workpulling/runtime
          deny: *higher-layers
        operator:
          list-mode: lax
          files: ["**/controllers/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/api
            - github.com/workpulling/workpulling/config/crd
            - github.com/workpulling/workpulling/controllers
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtimeconfig
            - github.com/workpulling/workpulling/internal/kube
            - github.com/workpulling/workpulling/internal/scaling
            - github.com/workpulling/workpulling/runtime
          deny: *higher-layers
        sidecars:
          list-mode: lax
          files: ["**/sidecar/**", "!**/cmd/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/api
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtimeconfig
            - github.com/workpulling/workpulling/internal/kube
            - github.com/workpulling/workpulling/internal/process
            - github.com/workpulling/workpulling/runtime
            - github.com/workpulling/workpulling/sidecar
          deny: *higher-layers
        sources:
          list-mode: lax
          files: ["**/internal/source/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtimeconfig
            - github.com/workpulling/workpulling/internal/source
            - github.com/workpulling/workpulling/runtime
          deny: *higher-layers
        go-api:
          list-mode: lax
          files: ["${config-path}/*.go", "${config-path}/client/**", "!**/*test/*", "!$test"]
          allow:
            - github.com/workpulling/workpulling/api
            - github.com/workpulling/workpulling/internal/base
            - github.com/workpulling/workpulling/internal/runtimeconfig
            - github.com/workpulling/workpulling/internal/kube
            - github.com/workpulling/workpulling/runtime
          deny: *higher-layers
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
