// Package memory runs the sidecars at the extreme settings of the CRDs, each as a process in a
// memory cgroup of its own. Every job must be done, and the kernel must kill nothing.
//
// `make test-memory` runs it; the tests have the build tag crash. The test binary is also the
// sidecar: it calls what cmd/sidecar calls, with a shared secret in place of the API server.
package memory
