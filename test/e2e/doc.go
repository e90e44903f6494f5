// Package e2e tests Workpulling on a real Kubernetes, from outside: manifests go in through kubectl and helm, jobs through the
// intake, and the proof is read from the effects store of the samples. `make test-e2e` runs it.
//
// Labels: smoke is the short run of CI; bad is what goes wrong by a user's hand; drain is workers that leave under load; elastic is pools that
// grow, shrink, are rolled and lose members, and operators that hand over, of which those with ci take less than five minutes together; flows
// is a pool of several flows; dispatch is who gets the next job; jobs is scheduling, limits, cancelling and results
// (-ordered-jobs sets the size of its backlog); postgres is several producers of a database, which the suite runs beside the
// cluster, and recovery the end of a failure; identity is who may bind, fencing what becomes of those that lost the right to (zombie
// and lock among them), and outage a control plane that goes away or back in time; long is what takes minutes by its nature; deletion,
// partition and uninstall say themselves; access is the package client with the roles of people; ocr, pipeline, celery and gotasks are those examples, and sdk the SDKs' scenarios.
// processes is a Python worker with a process for each job, and history a job's log and input after its pod is gone.
// outbox is an app that submits in its transactions while the producer is killed.
// init is the project of `init --sdk`, a fan-out in that of `init --tasks`, and the latter's rights and deletion.
// one-app compares an app under `workpulling run` with the same app in the cluster.
// keda builds and runs the real KEDA, and empty-node is a scale-down that frees a node.
// gpu is the GPU guide, and each of its steps has a label too, such as gpu-rollout.
// Each spec has a namespace of its own, so that none depends on another.
package e2e
