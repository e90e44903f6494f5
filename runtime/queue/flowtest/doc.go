// Package flowtest runs whole flows over any WorkQueue: the real Controller, real Consumers and a
// submitting app, with a queue that is closed and reopened as processes restart. Each back-end
// calls Run with its queuetest.Backend, to show that it meets contract B.2, B.4 and B.14.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// The queue is real. The network is instant and reliable and time is simulated, so scenarios are
// deterministic. Scenarios that do not depend on the back-end are in runtime/delivery.
package flowtest
