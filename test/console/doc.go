// Package console tests the web console in Chromium against a real run, and measures its cost. It is
// a module of its own, so that the product does not depend on a browser driver.
package console
