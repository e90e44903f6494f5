version: 2
updates:
  # `make update-modules` updates the main module and those that follow its versions, which Dependabot would leave untidy.
  # The local cluster and its metrics server are left out, because they follow a Kubernetes release.
  - package-ecosystem: gomod
    directories: [/hack/release, /hack/tools, /hack/tools/buf, /hack/tools/lint]
    schedule: {interval: weekly}
    cooldown: {default-days: 7}
    groups:
      kubernetes:
        patterns: [k8s.io/*, sigs.k8s.io/*]
      go:
        patterns: ["*"]
        exclude-patterns: [k8s.io/*, sigs.k8s.io/*]
  - package-ecosystem: npm
    directories: [/sdk, /hack/docs-site, /examples/node-grpc]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      npm:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      actions:
        patterns: ["*"]
