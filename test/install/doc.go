// Package install tests the ways in which users obtain Workpulling: the Dockerfiles, `go install`,
// `make install`, a release and the cluster guide. Each test starts from a fresh clone of the last commit.
// `make test-install` runs them; they need root, Buildah and Debian's docker-registry.
package install
