package surface

import (
	"slices"
	"strings"
	"testing"
)

// listener is a port or socket of a part.
type listener string

const (
	operatorReports listener = "operator, reports (9443, gRPC over TLS)"
	operatorMetrics listener = "operator, metrics (8443, HTTPS)"
	operatorProbes  listener = "operator, probes (8081, HTTP)"
	producerStreams listener = "producer, workers and producers (9443, gRPC over TLS)"
	producerIntake  listener = "producer, intake (9444, HTTPS)"
	producerHealth  listener = "producer, probes (9440, HTTP)"
	producerMetrics listener = "producer, metrics (9441, HTTP)"
	intakeSocket    listener = "producer, intake.sock (HTTP, inside the pod)"
	producerSocket  listener = "producer, producer.sock (gRPC, inside the pod)"
	workerControl   listener = "worker, control (9443, gRPC over TLS with client certificates)"
	workerHealth    listener = "worker, probes (9440, HTTP)"
	workerMetrics   listener = "worker, metrics (9441, HTTP)"
	drainSocket     listener = "worker, drain.sock (HTTP, inside the pod)"
	appSocket       listener = "worker, worker.sock (gRPC, inside the pod)"
)

// Outcomes besides the labels of refusals, which are those of runtime/transport.
const (
	served   = "served"               // it got past every check of who calls
	noTLS    = "no-tls"               // the port speaks TLS alone
	required = "certificate-required" // in the handshake
	badCert  = "bad-certificate"      // in the handshake
	denied   = "denied"               // this way in does not lead there, whoever calls
	absent   = "absent"               // nobody serves that here
)

// row is what becomes of every credential on one route or method of a listener. An outcome alone stands for all columns.
type row struct {
	at       listener
	what     string // "POST /path", or "package.Service/Method"
	outcomes string // one word for each of columns
}

// Rows of the intake that are alike.
const (
	//           none          plain  otherCA       serverCert    operatorCert  garbage       ownAudience            otherAudience  otherNamespace stranger submitter keeper workerToken member   neighbour     outsider        neighbourForged scaler    backupToken jobsToken
	forApps = "token-missing no-tls token-missing token-missing token-missing token-invalid token-default-audience token-audience forbidden forbidden served    served forbidden   served   served        address-unknown token-audience forbidden forbidden forbidden"
	forKeep = "token-missing no-tls token-missing token-missing token-missing token-invalid token-default-audience token-audience forbidden forbidden forbidden served forbidden   forbidden token-missing token-missing   token-audience forbidden forbidden forbidden"
	// No other verb allows an export or import, and these two allow nothing else.
	forBackup = "token-missing no-tls token-missing token-missing token-missing token-invalid token-default-audience token-audience forbidden forbidden forbidden forbidden forbidden forbidden token-missing token-missing token-audience forbidden served forbidden"
	// No verb of the first release lists, cancels or reads jobs, apart from the caller's own.
	forJobs   = "token-missing no-tls token-missing token-missing token-missing token-invalid token-default-audience token-audience forbidden forbidden forbidden forbidden forbidden forbidden token-missing token-missing token-audience forbidden forbidden served"
	forOwners = "token-missing no-tls token-missing token-missing token-missing token-invalid token-default-audience token-audience forbidden forbidden served served forbidden served served address-unknown token-audience forbidden forbidden served"
	// No column has both browse and a verb that retries. The app has, and app_test.go covers it.
	forRetries = "token-missing no-tls token-missing token-missing token-missing token-invalid token-default-audience token-audience forbidden forbidden forbidden forbidden forbidden forbidden forbidden address-unknown token-audience forbidden forbidden forbidden"
	// Of gRPC, which knows no neighbours.
	forOwnersOverGRPC  = "token-missing no-tls token-missing token-missing token-missing token-invalid token-default-audience token-audience forbidden forbidden served served forbidden served token-missing token-missing token-audience forbidden forbidden served"
	forRetriesOverGRPC = "token-missing no-tls token-missing token-missing token-missing token-invalid token-default-audience token-audience forbidden forbidden forbidden forbidden forbidden forbidden token-missing token-missing token-audience forbidden forbidden forbidden"
	forProducers       = "token-missing no-tls token-missing token-missing token-missing token-invalid token-default-audience token-audience forbidden forbidden served served forbidden served token-missing token-missing token-audience forbidden forbidden forbidden"
	forWorkers         = "token-missing no-tls token-missing token-missing token-missing token-invalid token-default-audience token-audience serviceaccount pod-foreign pod-unknown pod-unknown served pod-foreign token-missing token-missing token-audience serviceaccount pod-unknown pod-unknown"
	forOperator        = "certificate-required no-tls bad-certificate bad-certificate served certificate-required certificate-required certificate-required certificate-required certificate-required certificate-required certificate-required certificate-required certificate-required certificate-required certificate-required certificate-required certificate-required certificate-required certificate-required"
	forScaler          = "token-missing no-tls token-missing token-missing token-missing token-invalid token-audience token-audience serviceaccount serviceaccount serviceaccount serviceaccount serviceaccount serviceaccount token-missing token-missing token-audience served serviceaccount serviceaccount"
	forReports         = "token-missing no-tls token-missing token-missing token-missing token-invalid token-audience token-audience pod-unknown pod-foreign pod-unknown pod-unknown pod-foreign served token-missing token-missing token-audience pod-unknown pod-unknown pod-unknown"
)

// The table. What a listener does not serve is absent, and needs no row: TestTheTable tries every method of every service on every gRPC listener, and every
// verb on every path of every HTTP listener.
var table = []row{
	{operatorReports, "workpulling.v1.FlowStatsCollector/Report", forReports},
	{operatorReports, "workpulling.v1.ScaleMetrics/Watch", forScaler},

	{producerStreams, "workpulling.v1.WorkPulling/Pull", forWorkers},
	{producerStreams, "workpulling.v1.WorkPulling/Produce", forProducers},
	{producerStreams, "workpulling.v1.Sources/Report", forProducers},
	{producerStreams, "workpulling.v1.Jobs/GetCapabilities", forProducers},
	{producerStreams, "workpulling.v1.Jobs/GetJob", forProducers},
	{producerStreams, "workpulling.v1.Jobs/ListJobs", forJobs},
	{producerStreams, "workpulling.v1.Jobs/ListKeys", forJobs},
	{producerStreams, "workpulling.v1.Jobs/GetPayload", forJobs},
	{producerStreams, "workpulling.v1.Jobs/GetResult", forOwnersOverGRPC},
	{producerStreams, "workpulling.v1.Jobs/CancelJob", forOwnersOverGRPC},
	{producerStreams, "workpulling.v1.Jobs/CancelMatchingJobs", forJobs},
	{producerStreams, "workpulling.v1.Jobs/RunJob", forJobs},
	{producerStreams, "workpulling.v1.Jobs/RetryJob", forProducers},
	{producerStreams, "workpulling.v1.Jobs/RetryMatchingJobs", forRetriesOverGRPC},
	{producerStreams, "workpulling.v1.Jobs/CompareJob", forProducers},
	{producerStreams, "workpulling.v1.Jobs/CountJobs", forJobs},
	{producerStreams, "workpulling.v1.Erasures/EraseJob", forJobs},
	{producerStreams, "workpulling.v1.UniqueJobs/SubmitUniqueJob", forProducers},
	{producerStreams, "workpulling.v1.Replacements/ReplaceJob", forProducers},
	{producerStreams, "workpulling.v1.Batches/AddToBatch", forProducers},
	{producerStreams, "workpulling.v1.FanOuts/FanOut", forProducers},
	{producerStreams, "workpulling.v1.Batches/ListBatches", forJobs},
	{producerStreams, "workpulling.v1.Batches/GetBatch", forProducers},
	{producerStreams, "workpulling.v1.Batches/CloseBatch", forOwnersOverGRPC},
	{producerStreams, "workpulling.v1.Batches/ListBatchJobs", forJobs},
	{producerStreams, "workpulling.v1.Batches/CancelBatch", forOwnersOverGRPC},
	{producerStreams, "workpulling.v1.Batches/RedriveBatch", forKeep},
	{producerStreams, "workpulling.v1.Batches/ListBatchResults", forOwnersOverGRPC},
	{producerStreams, "workpulling.v1.DeadLetters/ListDeadLetters", forKeep},
	{producerStreams, "workpulling.v1.DeadLetters/RedriveDeadLetter", forKeep},
	{producerStreams, "workpulling.v1.DeadLetters/DropDeadLetter", forKeep},
	// Which pod this is, and whether it owns the queue, is no secret: a standby asks while the API server is away.
	{producerStreams, "workpulling.v1.ProducerMember/Look", "served no-tls served served served served served served served served served served served served served served served served served served"},

	{producerIntake, "POST /v1/flows/{flow}/jobs", forApps},
	{producerIntake, "GET /v1/flows/{flow}/jobs/{id}", forApps},
	{producerIntake, "GET /v1/flows/{flow}/capabilities", forApps},
	{producerIntake, "GET /v1/flows/{flow}/tasks", forApps},
	{producerIntake, "GET /v1/flows/{flow}/jobs", forJobs},
	{producerIntake, "GET /v1/flows/{flow}/keys", forJobs},
	{producerIntake, "GET /v1/flows/{flow}/search", forJobs},
	{producerIntake, "GET /v1/flows/{flow}/arguments", forJobs},
	{producerIntake, "GET /v1/flows/{flow}/counts", forJobs},
	{producerIntake, "GET /v1/flows/{flow}/status", forJobs},
	{producerIntake, "GET /v1/flows/{flow}/jobs/{id}/payload", forJobs},
	{producerIntake, "GET /v1/flows/{flow}/jobs/{id}/result", forOwners},
	{producerIntake, "DELETE /v1/flows/{flow}/jobs/{id}", forOwners},
	{producerIntake, "DELETE /v1/flows/{flow}/jobs", forJobs},
	{producerIntake, "POST /v1/flows/{flow}/jobs/cancel", forJobs},
	{producerIntake, "POST /v1/flows/{flow}/jobs/retry", forJobs},
	{producerIntake, "POST /v1/flows/{flow}/jobs/{id}/run", forJobs},
	{producerIntake, "POST /v1/flows/{flow}/jobs/{id}/retry", forApps},
	{producerIntake, "POST /v1/flows/{flow}/retries", forRetries},
	{producerIntake, "POST /v1/flows/{flow}/jobs/{id}/erase", forJobs},
	{producerIntake, "POST /v1/flows/{flow}/schedules/{schedule}/run", forJobs},
	{producerIntake, "GET /v1/flows/{flow}/batches", forJobs},
	{producerIntake, "GET /v1/flows/{flow}/batches/{batch}", forApps},
	{producerIntake, "POST /v1/flows/{flow}/batches/{batch}/close", forOwners},
	{producerIntake, "GET /v1/flows/{flow}/batches/{batch}/jobs", forJobs},
	{producerIntake, "GET /v1/flows/{flow}/batches/{batch}/results", forOwners},
	{producerIntake, "POST /v1/flows/{flow}/batches/{batch}/cancel", forOwners},
	{producerIntake, "POST /v1/flows/{flow}/batches/{batch}/redrive", forKeep},
	{producerIntake, "GET /v1/flows/{flow}/dead-letters", forKeep},
	{producerIntake, "GET /v1/flows/{flow}/dead-letters/{sequence}", forKeep},
	{producerIntake, "GET /v1/flows/{flow}/dead-letters/{sequence}/payload", forKeep},
	{producerIntake, "POST /v1/flows/{flow}/dead-letters/redrive", forKeep},
	{producerIntake, "POST /v1/flows/{flow}/dead-letters/drop", forKeep},
	{producerIntake, "POST /v1/flows/{flow}/dead-letters/{sequence}/redrive", forKeep},
	{producerIntake, "DELETE /v1/flows/{flow}/dead-letters/{sequence}", forKeep},
	{producerIntake, "GET /v1/flows/{flow}/orphans", forKeep},
	{producerIntake, "POST /v1/flows/{flow}/orphans/{sequence}/accept", forKeep},
	{producerIntake, "GET /v1/flows/{flow}/audit", forKeep},
	{producerIntake, "GET /v1/flows/{flow}/export", forBackup},
	{producerIntake, "POST /v1/flows/{flow}/import", forBackup},

	{intakeSocket, "POST /v1/flows/{flow}/jobs", served},
	{intakeSocket, "GET /v1/flows/{flow}/jobs/{id}", served},
	{intakeSocket, "GET /v1/flows/{flow}/capabilities", served},
	{intakeSocket, "GET /v1/flows/{flow}/tasks", served},
	{intakeSocket, "GET /v1/flows/{flow}/jobs", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/keys", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/search", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/arguments", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/counts", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/status", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/jobs/{id}/payload", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/jobs/{id}/result", served},
	{intakeSocket, "DELETE /v1/flows/{flow}/jobs/{id}", served},
	{intakeSocket, "DELETE /v1/flows/{flow}/jobs", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/jobs/cancel", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/jobs/retry", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/jobs/{id}/run", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/jobs/{id}/retry", served},
	{intakeSocket, "POST /v1/flows/{flow}/retries", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/jobs/{id}/erase", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/schedules/{schedule}/run", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/batches", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/batches/{batch}", served},
	{intakeSocket, "POST /v1/flows/{flow}/batches/{batch}/close", served},
	{intakeSocket, "GET /v1/flows/{flow}/batches/{batch}/jobs", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/batches/{batch}/results", served},
	{intakeSocket, "POST /v1/flows/{flow}/batches/{batch}/cancel", served},
	{intakeSocket, "POST /v1/flows/{flow}/batches/{batch}/redrive", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/dead-letters", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/dead-letters/{sequence}", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/dead-letters/{sequence}/payload", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/dead-letters/redrive", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/dead-letters/drop", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/dead-letters/{sequence}/redrive", "forbidden"},
	{intakeSocket, "DELETE /v1/flows/{flow}/dead-letters/{sequence}", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/orphans", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/orphans/{sequence}/accept", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/audit", "forbidden"},
	{intakeSocket, "GET /v1/flows/{flow}/export", "forbidden"},
	{intakeSocket, "POST /v1/flows/{flow}/import", "forbidden"},

	{producerSocket, "workpulling.v1.WorkPulling/Produce", served},
	{producerSocket, "workpulling.v1.WorkPulling/Pull", denied},
	{producerSocket, "workpulling.v1.Jobs/GetCapabilities", served},
	{producerSocket, "workpulling.v1.Jobs/GetJob", served},
	{producerSocket, "workpulling.v1.Jobs/ListJobs", "forbidden"},
	{producerSocket, "workpulling.v1.Jobs/ListKeys", "forbidden"},
	{producerSocket, "workpulling.v1.Jobs/GetPayload", "forbidden"},
	{producerSocket, "workpulling.v1.Jobs/GetResult", served},
	{producerSocket, "workpulling.v1.Jobs/CancelJob", served},
	{producerSocket, "workpulling.v1.Jobs/CancelMatchingJobs", "forbidden"},
	{producerSocket, "workpulling.v1.Jobs/RunJob", "forbidden"},
	{producerSocket, "workpulling.v1.Jobs/RetryJob", served},
	{producerSocket, "workpulling.v1.Jobs/RetryMatchingJobs", "forbidden"},
	{producerSocket, "workpulling.v1.Jobs/CompareJob", served},
	{producerSocket, "workpulling.v1.Jobs/CountJobs", "forbidden"},
	{producerSocket, "workpulling.v1.Erasures/EraseJob", "forbidden"},
	{producerSocket, "workpulling.v1.UniqueJobs/SubmitUniqueJob", served},
	{producerSocket, "workpulling.v1.Replacements/ReplaceJob", served},
	{producerSocket, "workpulling.v1.Batches/AddToBatch", served},
	{producerSocket, "workpulling.v1.FanOuts/FanOut", served},
	{producerSocket, "workpulling.v1.Batches/ListBatches", "forbidden"},
	{producerSocket, "workpulling.v1.Batches/GetBatch", served},
	{producerSocket, "workpulling.v1.Batches/CloseBatch", served},
	{producerSocket, "workpulling.v1.Batches/ListBatchJobs", "forbidden"},
	{producerSocket, "workpulling.v1.Batches/CancelBatch", served},
	{producerSocket, "workpulling.v1.Batches/RedriveBatch", "forbidden"},
	{producerSocket, "workpulling.v1.Batches/ListBatchResults", served},
	{producerSocket, "workpulling.v1.DeadLetters/ListDeadLetters", "forbidden"},
	{producerSocket, "workpulling.v1.DeadLetters/RedriveDeadLetter", "forbidden"},
	{producerSocket, "workpulling.v1.DeadLetters/DropDeadLetter", "forbidden"},

	{workerControl, "workpulling.v1.WorkerControl/GetStatus", forOperator},
	{workerControl, "workpulling.v1.WorkerControl/CordonIfIdle", forOperator},
	{workerControl, "workpulling.v1.WorkerControl/StartDrain", forOperator},
	{workerControl, "workpulling.v1.WorkerControl/Uncordon", forOperator},

	{drainSocket, "POST /drain", served},
	{drainSocket, "GET /status", served},
	{drainSocket, "PUT /tasks", served},
	{appSocket, "workpulling.app.v1.Worker/Work", served},

	// Kubelet and Prometheus present nothing. What they read names no payload.
	{producerHealth, "GET /startupz", served}, {producerHealth, "GET /readyz", served}, {producerHealth, "GET /healthz", served},
	{workerHealth, "GET /startupz", served}, {workerHealth, "GET /readyz", served}, {workerHealth, "GET /healthz", served},
	{producerMetrics, "GET /metrics", served}, {workerMetrics, "GET /metrics", served},
}

// outcome is that of a column.
func (r row) outcome(t *testing.T, c credential) string {
	t.Helper()
	words := strings.Fields(r.outcomes)
	if len(words) == 1 {
		return words[0]
	}
	if len(words) != len(columns) {
		t.Fatalf("%s has %d outcomes for %d columns", r.what, len(words), len(columns))
	}
	return words[slices.Index(columns, c)]
}

// find is the row of a route or method, nil where it is absent.
func find(at listener, what string) *row {
	if i := slices.IndexFunc(table, func(r row) bool { return r.at == at && r.what == what }); i >= 0 {
		return &table[i]
	}
	return nil
}
