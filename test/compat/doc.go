// Package compat checks the promises of docs/reference/compatibility.md, as test/README.md describes.
// `make compat` runs the tests, and `make compat-sample` records the stored data of a release.
package compat
