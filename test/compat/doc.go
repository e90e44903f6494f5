// Package compat compares this tree with a released one, as docs/design/testing.md describes.
// `make compat` builds both trees and runs the tests.
package compat
