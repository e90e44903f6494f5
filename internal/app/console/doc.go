// Package console serves the web console: flows, workers, jobs, dead letters and batches, with the
// rights of one client.Client.
//
// Every page's address returns the same empty frame. Its script asks for the page's HTML under
// /view, repeats that while the tab is visible, and posts actions to /action. The files in
// static/third_party are unmodified copies from the npm packages that their directories name.
//
// Invariants:
//   - The server answers only requests for a loopback host, even if a run has it listen on all addresses.
//   - Data and actions need the launch's token in a header. It is never a cookie, which a browser
//     would send to every port of the host.
//   - Text from a flow reaches a page only through html/template, and bytes only as a download.
//   - The console asks a flow nothing unless a page asks, and all pages share each answer, except
//     for the steps of a search.
package console
