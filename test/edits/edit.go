package edits

// Edit changes one field.
type Edit struct {
	// Field is its path below spec, for example "drain.timeoutSeconds".
	Field string
	// Patch is the merge patch that changes it, and no other field unless the API server wants both changed.
	Patch string
	// Undo is the merge patch to go on with; empty where the edit may stay.
	Undo string
	// Refused says that the API server refuses the edit, for the field cannot be changed, or not in the sample.
	Refused bool
}

// Replacing are the fields whose edit replaces workers, or the producer: what the user's own containers are made of, which flows they
// pull from, and the token and Secrets to mount. Below them there is no edit here.
var Replacing = []string{"template", "flows", "handler.command", "jobsMaySubmit", "producer.template", "callback.signingSecretRef"}

// Pool are the edits of a WorkerPool.
var Pool = []Edit{
	{Field: "runtime.updatePolicy", Patch: `{"spec":{"runtime":{"updatePolicy":"Rolling"}}}`, Undo: `{"spec":{"runtime":{"updatePolicy":"OnNextRollout"}}}`},
	{Field: "autoscaling.maxReplicas", Patch: `{"spec":{"autoscaling":{"maxReplicas":3}}}`},
	// With a lower minimum, the wait target would remove idle workers.
	{Field: "autoscaling.minReplicas", Patch: `{"spec":{"autoscaling":{"minReplicas":3}}}`},
	{Field: "autoscaling.targetWaitSeconds", Patch: `{"spec":{"autoscaling":{"targetWaitSeconds":60}}}`},
	{Field: "autoscaling.spareSlots", Patch: `{"spec":{"autoscaling":{"spareSlots":1}}}`},
	{Field: "autoscaling.preference", Patch: `{"spec":{"autoscaling":{"preference":1}}}`},
	{Field: "autoscaling.fallbackAfterSeconds", Patch: `{"spec":{"autoscaling":{"fallbackAfterSeconds":60}}}`},
	{Field: "autoscaling.scaleDownDelaySeconds", Patch: `{"spec":{"autoscaling":{"scaleDownDelaySeconds":3600}}}`, Undo: `{"spec":{"autoscaling":null}}`},
	{Field: "brokenWorkerPolicy", Patch: `{"spec":{"brokenWorkerPolicy":"Keep"}}`},
	{Field: "concurrency", Patch: `{"spec":{"concurrency":3}}`},
	{Field: "dedup.maxProducers", Patch: `{"spec":{"dedup":{"maxProducers":512}}}`},
	{Field: "dedup.producerIdleSeconds", Patch: `{"spec":{"dedup":{"producerIdleSeconds":600}}}`},
	{Field: "drain.timeoutSeconds", Patch: `{"spec":{"drain":{"timeoutSeconds":61}}}`},
	{Field: "flowControlWindow", Patch: `{"spec":{"flowControlWindow":40}}`},
	{
		Field: "handler.forceCancelAfterSeconds", Patch: `{"spec":{"handler":{"forceCancelAfterSeconds":30}}}`,
		Undo: `{"spec":{"handler":{"forceCancelAfterSeconds":null}}}`,
	},
	{Field: "handler.hangPolicy", Patch: `{"spec":{"handler":{"hangPolicy":"Wait"}}}`},
	{Field: "handler.http.delayStatuses", Patch: `{"spec":{"handler":{"http":{"delayStatuses":[429,503]}}}}`},
	{Field: "handler.http.path", Patch: `{"spec":{"handler":{"http":{"path":"/jobs"}}}}`},
	{Field: "handler.http.port", Patch: `{"spec":{"handler":{"http":{"port":8181}}}}`, Undo: `{"spec":{"handler":{"http":{"port":8080}}}}`},
	{Field: "handler.http.rejectStatuses", Patch: `{"spec":{"handler":{"http":{"rejectStatuses":[400]}}}}`},
	{Field: "handler.http.timeoutSeconds", Patch: `{"spec":{"handler":{"http":{"timeoutSeconds":31}}}}`},
	{
		Field: "handler.stream.timeoutSeconds", Patch: `{"spec":{"handler":{"http":null,"stream":{"timeoutSeconds":31}}}}`,
		Undo: `{"spec":{"handler":{"stream":null,"http":{"port":8080}}}}`,
	},
	{Field: "inheritedMetadata.annotations", Patch: `{"spec":{"inheritedMetadata":{"annotations":{"example.com/owner":"shop"}}}}`},
	{Field: "inheritedMetadata.labels", Patch: `{"spec":{"inheritedMetadata":{"labels":{"team":"shop"}}}}`},
	{Field: "maxJobsPerWorker", Patch: `{"spec":{"maxJobsPerWorker":1000000}}`, Undo: `{"spec":{"maxJobsPerWorker":null}}`},
	{Field: "paused", Patch: `{"spec":{"paused":"Enabled"}}`, Undo: `{"spec":{"paused":"Disabled"}}`},
	{Field: "replicas", Patch: `{"spec":{"replicas":4}}`},
	{Field: "resendIntervalMilliseconds", Patch: `{"spec":{"resendIntervalMilliseconds":1500}}`},
	{Field: "revisionHistoryLimit", Patch: `{"spec":{"revisionHistoryLimit":5}}`},
	{Field: "runtime.env", Patch: `{"spec":{"runtime":{"env":[{"name":"OTEL_SERVICE_NAME","value":"documents"}]}}}`},
	{Field: "runtime.resources.claims", Patch: `{"spec":{"runtime":{"resources":{"claims":[{"name":"accelerator"}]}}}}`, Undo: `{"spec":{"runtime":{"resources":{"claims":null}}}}`},
	{Field: "runtime.resources.limits", Patch: `{"spec":{"runtime":{"resources":{"limits":{"memory":"256Mi"}}}}}`},
	{Field: "runtime.resources.requests", Patch: `{"spec":{"runtime":{"resources":{"requests":{"memory":"48Mi"}}}}}`},
	{Field: "scaleToZero.idleSeconds", Patch: `{"spec":{"scaleToZero":{"idleSeconds":3600}}}`, Undo: `{"spec":{"scaleToZero":null}}`},
	{Field: "submitsOnlyFromJobs", Patch: `{"spec":{"submitsOnlyFromJobs":"Enabled"}}`},
	{Field: "update.maxSurge", Patch: `{"spec":{"update":{"maxSurge":2}}}`},
	{Field: "update.maxUnavailable", Patch: `{"spec":{"update":{"maxUnavailable":0}}}`},
}

// Flow are the edits of a WorkPullingFlow.
var Flow = []Edit{
	{Field: "runtime.updatePolicy", Patch: `{"spec":{"runtime":{"updatePolicy":"Manual"}}}`, Undo: `{"spec":{"runtime":{"updatePolicy":"OnNextRollout"}}}`},
	{Field: "allowedServiceAccounts", Patch: `{"spec":{"allowedServiceAccounts":["documents-worker","another"]}}`},
	{Field: "backlog.maxBytes", Patch: `{"spec":{"backlog":{"maxBytes":134217728}}}`},
	{Field: "backlog.maxJobs", Patch: `{"spec":{"backlog":{"maxJobs":2000}}}`},
	{Field: "callback.events", Patch: `{"spec":{"callback":{"url":"http://effects/outcomes","events":"Batches"}}}`, Undo: `{"spec":{"callback":null}}`},
	{Field: "callback.url", Patch: `{"spec":{"callback":{"url":"http://effects/outcomes"}}}`, Undo: `{"spec":{"callback":null}}`},
	{Field: "deduplicationWindowSeconds", Patch: `{"spec":{"deduplicationWindowSeconds":3700}}`},
	{Field: "deletionPolicy", Patch: `{"spec":{"deletionPolicy":"Discard"}}`},
	{Field: "dispatch", Patch: `{"spec":{"dispatch":"LeastOutstanding"}}`},
	{Field: "history.inputs", Patch: `{"spec":{"history":{"inputs":"Enabled"}}}`},
	{Field: "history.logs", Patch: `{"spec":{"history":{"logs":"Enabled"}}}`, Undo: `{"spec":{"history":null}}`},
	{Field: "inheritedMetadata.annotations", Patch: `{"spec":{"inheritedMetadata":{"annotations":{"example.com/owner":"shop"}}}}`},
	{Field: "inheritedMetadata.labels", Patch: `{"spec":{"inheritedMetadata":{"labels":{"team":"shop"}}}}`},
	{Field: "intake.authentication", Patch: `{"spec":{"intake":{"authentication":"TrustedNamespace"}}}`},
	{Field: "intake.serviceMetadata.annotations", Patch: `{"spec":{"intake":{"serviceMetadata":{"annotations":{"example.com/owner":"shop"}}}}}`},
	{Field: "intake.serviceMetadata.labels", Patch: `{"spec":{"intake":{"serviceMetadata":{"labels":{"team":"shop"}}}}}`},
	{Field: "keys.deadLetterPolicy", Patch: `{"spec":{"keys":{"deadLetterPolicy":"Skip"}}}`},
	{Field: "keys.defaultKey", Patch: `{"spec":{"keys":{"defaultKey":"Type"}}}`, Undo: `{"spec":{"keys":{"defaultKey":null}}}`},
	{Field: "keys.maxConcurrency", Patch: `{"spec":{"keys":{"maxConcurrency":1}}}`},
	{Field: "keys.maxJobs", Patch: `{"spec":{"keys":{"maxJobs":1000}}}`},
	{Field: "keys.ordering", Patch: `{"spec":{"keys":{"ordering":"Strict"}}}`, Undo: `{"spec":{"keys":null}}`},
	{Field: "limits.maxConcurrency", Patch: `{"spec":{"limits":{"maxConcurrency":4}}}`},
	{Field: "limits.startsPerSecond", Patch: `{"spec":{"limits":{"startsPerSecond":"100.5"}}}`, Undo: `{"spec":{"limits":null}}`},
	{Field: "liveness.deadlineSeconds", Patch: `{"spec":{"liveness":{"deadlineSeconds":12}}}`},
	{Field: "liveness.heartbeatSeconds", Patch: `{"spec":{"liveness":{"heartbeatSeconds":3}}}`},
	{Field: "maxFlowControlWindow", Patch: `{"spec":{"maxFlowControlWindow":30}}`},
	{Field: "payload.maxBytes", Patch: `{"spec":{"payload":{"maxBytes":131072}}}`},
	{Field: "producer.deliveryConfirmation", Patch: `{"spec":{"producer":{"deliveryConfirmation":"Enabled"}}}`},
	{Field: "producer.replicas", Patch: `{"spec":{"producer":{"replicas":2}}}`, Refused: true},
	{Field: "producer.retryIntervalMilliseconds", Patch: `{"spec":{"producer":{"retryIntervalMilliseconds":600}}}`},
	{Field: "producer.serviceMetadata.annotations", Patch: `{"spec":{"producer":{"serviceMetadata":{"annotations":{"example.com/owner":"shop"}}}}}`},
	{Field: "producer.serviceMetadata.labels", Patch: `{"spec":{"producer":{"serviceMetadata":{"labels":{"team":"shop"}}}}}`},
	{Field: "producer.streamTimeoutSeconds", Patch: `{"spec":{"producer":{"streamTimeoutSeconds":50}}}`},
	{Field: "queue.local.claimMetadata.annotations", Patch: `{"spec":{"queue":{"local":{"claimMetadata":{"annotations":{"example.com/owner":"shop"}}}}}}`},
	{Field: "queue.local.claimMetadata.labels", Patch: `{"spec":{"queue":{"local":{"claimMetadata":{"labels":{"team":"shop"}}}}}}`},
	{Field: "queue.local.size", Patch: `{"spec":{"queue":{"local":{"size":"2Gi"}}}}`},
	{Field: "queue.local.storageClassName", Patch: `{"spec":{"queue":{"local":{"storageClassName":"another"}}}}`, Refused: true},
	{Field: "queue.operationTimeoutSeconds", Patch: `{"spec":{"queue":{"operationTimeoutSeconds":11}}}`},
	{Field: "queue.postgreSQL.caSecretRef.key", Patch: `{"spec":{"queue":{"postgreSQL":{"caSecretRef":{"name":"database-ca","key":"root.crt"}}}}}`, Refused: true},
	{Field: "queue.postgreSQL.caSecretRef.name", Patch: `{"spec":{"queue":{"postgreSQL":{"caSecretRef":{"name":"database-ca"}}}}}`, Refused: true},
	{Field: "queue.postgreSQL.connectionSecretRef.key", Patch: `{"spec":{"queue":{"postgreSQL":{"connectionSecretRef":{"name":"database","key":"url"}}}}}`, Refused: true},
	{Field: "queue.postgreSQL.connectionSecretRef.name", Patch: `{"spec":{"queue":{"postgreSQL":{"connectionSecretRef":{"name":"database"}}}}}`, Refused: true},
	{Field: "queue.retry.attempts", Patch: `{"spec":{"queue":{"retry":{"attempts":4}}}}`},
	{Field: "queue.retry.backoffMilliseconds", Patch: `{"spec":{"queue":{"retry":{"backoffMilliseconds":110}}}}`},
	{Field: "queue.type", Patch: `{"spec":{"queue":{"type":"Memory"}}}`, Refused: true},
	{Field: "recoverNonce", Patch: `{"spec":{"recoverNonce":1}}`},
	{Field: "redelivery.afterExpiry", Patch: `{"spec":{"redelivery":{"afterExpiry":"Retry"}}}`},
	{Field: "redelivery.backoff.initialMilliseconds", Patch: `{"spec":{"redelivery":{"backoff":{"initialMilliseconds":210}}}}`},
	{Field: "redelivery.backoff.maxMilliseconds", Patch: `{"spec":{"redelivery":{"backoff":{"maxMilliseconds":11000}}}}`},
	{Field: "redelivery.maxAttempts", Patch: `{"spec":{"redelivery":{"maxAttempts":9}}}`},
	{Field: "redelivery.pausePolicy", Patch: `{"spec":{"redelivery":{"pausePolicy":"Never"}}}`, Undo: `{"spec":{"redelivery":{"pausePolicy":null}}}`},
	{Field: "results.maxBytes", Patch: `{"spec":{"results":{"maxBytes":16777216}}}`},
	{Field: "results.maxResultBytes", Patch: `{"spec":{"results":{"maxResultBytes":65536}}}`},
	{Field: "results.retentionSeconds", Patch: `{"spec":{"results":{"retentionSeconds":600}}}`, Undo: `{"spec":{"results":null}}`},
	{Field: "runtime.env", Patch: `{"spec":{"runtime":{"env":[{"name":"OTEL_SERVICE_NAME","value":"documents"}]}}}`},
	{Field: "runtime.resources.claims", Patch: `{"spec":{"runtime":{"resources":{"claims":[{"name":"accelerator"}]}}}}`, Undo: `{"spec":{"runtime":{"resources":{"claims":null}}}}`},
	{Field: "runtime.resources.limits", Patch: `{"spec":{"runtime":{"resources":{"limits":{"memory":"384Mi"}}}}}`},
	{Field: "runtime.resources.requests", Patch: `{"spec":{"runtime":{"resources":{"requests":{"memory":"48Mi"}}}}}`},
	{Field: "schedules", Patch: `{"spec":{"schedules":[{"name":"daily","everySeconds":86400}]}}`, Undo: `{"spec":{"schedules":null}}`},
	{Field: "suspendDispatch", Patch: `{"spec":{"suspendDispatch":"Enabled"}}`, Undo: `{"spec":{"suspendDispatch":null}}`},
	{Field: "suspendTasks", Patch: `{"spec":{"suspendTasks":["report"]}}`, Undo: `{"spec":{"suspendTasks":null}}`},
	{Field: "suspend", Patch: `{"spec":{"suspend":"Enabled"}}`, Undo: `{"spec":{"suspend":"Disabled"}}`},
	{Field: "wakeAheadSeconds", Patch: `{"spec":{"wakeAheadSeconds":120}}`},
}
