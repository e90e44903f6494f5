// Package promises tests that each promise about jobs holds however a job gets into its state.
//
// A script of random steps drives the real job service, producer, workers, queue and outbox source
// on a fake clock. Each promise then checks the recorded history. Any file can add a step with
// addStep, and a promise with addPromise.
//
//	go test ./test/promises -short                             # the sample of make test
//	go test ./test/promises -run /memory -scripts 2000         # a survey; -promise REGEXP narrows it
//	go test ./test/promises -run /postgres -scripts 10         # with the outbox
//	go test ./test/promises -run /memory -seed 17 -v           # one script, printed whole
package promises
