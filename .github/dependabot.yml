version: 2
updates:
  # Several modules import the main one, and `make verify` wants all of them tidy, so they change together.
  # The local cluster and its metrics server are left out, because they follow a Kubernetes release.
  - package-ecosystem: gomod
    directories: [/, /hack/release, /hack/tools, /hack/tools/alerts, /hack/tools/buf, /hack/tools/lint, /test/*]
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
