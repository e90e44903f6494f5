package runtimeconfig

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
)

// Intake says what a producer does with new and stored jobs.
type Intake string

const (
	IntakeOpen      Intake = "Open"      // accept and dispatch
	IntakeSuspended Intake = "Suspended" // refuse new jobs, dispatch nothing; running jobs settle
	IntakeDraining  Intake = "Draining"  // refuse new jobs, go on dispatching what is stored
)

// Producer is the document of a producer sidecar. Zero values mean the API's default unless said otherwise.
type Producer struct {
	Namespace string `json:"namespace"`
	Flow      string `json:"flow"`
	FlowUID   string `json:"flowUID"`
	// QueueID identifies the flow's queue: the UID of the flow that created it. Empty means FlowUID.
	QueueID string `json:"queueID,omitempty"`
	// OperatorAddress is host:port of the FlowStatsCollector, OperatorHost the server name to verify.
	OperatorAddress string `json:"operatorAddress,omitempty"`
	OperatorHost    string `json:"operatorHost,omitempty"`

	Delivery

	// Replicas is the number of producers; more than 1 where the queue is shared.
	Replicas  int    `json:"replicas,omitempty"`
	Intake    Intake `json:"intake"`
	QueueType string `json:"queueType"` // Local, Memory or PostgreSQL; not reloadable
	// SuspendDispatch starts no job, whatever Intake says.
	SuspendDispatch bool `json:"suspendDispatch,omitempty"`
	// SuspendTasks are the tasks of which no job starts.
	SuspendTasks []string `json:"suspendTasks,omitempty"`
	// QueueSecret and QueueKey say which Secret holds the connection string of a PostgreSQL queue, and under which key: the name of a
	// file in QueueDir. The name of the Secret is for messages.
	QueueSecret         string `json:"queueSecret,omitempty"`
	QueueKey            string `json:"queueKey,omitempty"`
	QueueBackoffMS      int64  `json:"queueBackoffMilliseconds"`
	OperationTimeoutSec int64  `json:"operationTimeoutSeconds"`
	RetryIntervalMS     int64  `json:"retryIntervalMilliseconds"`
	StreamTimeoutSec    int64  `json:"streamTimeoutSeconds"`
	PayloadMaxBytes     int64  `json:"payloadMaxBytes"`
	DeduplicationSec    int64  `json:"deduplicationWindowSeconds"`
	BackoffInitialMS    int64  `json:"backoffInitialMilliseconds"`
	BackoffMaxMS        int64  `json:"backoffMaxMilliseconds"`
	HeartbeatSec        int64  `json:"heartbeatSeconds"`
	DeadlineSec         int64  `json:"deadlineSeconds"`
	Dispatch            string `json:"dispatch,omitempty"` // a v1alpha1.DispatchPolicy
	// RecoverNonce is bumped by a person to start anew after a terminal failure. Halted is the failure that happened under this very
	// nonce, as far as the operator knows: the queue is not loaded then.
	RecoverNonce int64 `json:"recoverNonce,omitempty"`
	Halted       *Halt `json:"halted,omitempty"`
	// Position is what the operator remembers of the queue.
	Position *QueuePosition `json:"position,omitempty"`
	// TrustNamespace lets live pods of the namespace submit and look jobs up without a token.
	TrustNamespace bool `json:"trustNamespace,omitempty"`
	// AllowedServiceAccounts restricts whose pods may bind; empty = any ServiceAccount of a pod that a pool of this flow owns.
	AllowedServiceAccounts []string `json:"allowedServiceAccounts,omitempty"`
	// CallbackURL receives the outcome of each job; empty for none.
	CallbackURL string `json:"callbackURL,omitempty"`
	// BatchCallbacks and NoJobCallbacks are spec.callback.events.
	BatchCallbacks bool `json:"batchCallbacks,omitempty"`
	NoJobCallbacks bool `json:"noJobCallbacks,omitempty"`
	// CallbackSecret says, for messages, where SigningSecretFile comes from. If it is set, callbacks
	// are signed and CallbackURL starts with SignedURLPrefix.
	CallbackSecret string `json:"callbackSecret,omitempty"`
	// RunSocket is the intake of all flows of a `workpulling run`, for a CallbackURL that names one. A cluster has none.
	RunSocket string `json:"runSocket,omitempty"`
	// Sources are the flow's JobSources.
	Sources []ProducerSource `json:"sources,omitempty"`
	// Schedules is spec.schedules.
	Schedules []Schedule `json:"schedules,omitempty"`

	WakeAheadSec int64 `json:"wakeAheadSeconds,omitempty"`
	// ResultRetentionSec is 0 if the flow keeps no results. ResultsMaxBytes bounds all results
	// together, MaxResultBytes each one.
	ResultRetentionSec int64 `json:"resultRetentionSeconds,omitempty"`
	ResultsMaxBytes    int64 `json:"resultsMaxBytes,omitempty"`
	MaxResultBytes     int64 `json:"maxResultBytes,omitempty"`
	// IDsFollowResults keeps a finished job beyond DeduplicationSec, for as long as its result.
	IDsFollowResults bool `json:"idsFollowResults,omitempty"`
	// KeepLogs and KeepInputs are spec.history.
	KeepLogs   bool `json:"keepLogs,omitempty"`
	KeepInputs bool `json:"keepInputs,omitempty"`
}

// Schedule is one of spec.schedules. A hash of its JSON detects edits, so a new field needs omitempty.
type Schedule struct {
	Name     string `json:"name"`
	Cron     string `json:"cron,omitempty"`
	TimeZone string `json:"timeZone,omitempty"`
	EverySec int32  `json:"everySeconds,omitempty"`
	Type     string `json:"type,omitempty"`
	Payload  string `json:"payload,omitempty"`
}

// SignedURLPrefix makes a callback's URL unusable for an older runtime, which then keeps the
// outcomes and reports a failure instead of sending them unsigned.
const SignedURLPrefix = "signed+"

// SigningSecretFile holds spec.callback.signingSecretRef, in the producer's runtime only.
const SigningSecretFile = "/etc/workpulling/callback/secret"

// Halt is a terminal failure that a restart does not heal.
type Halt struct {
	Stage  string `json:"stage"`
	Code   string `json:"code,omitempty"` // one of the Failure constants, or empty
	Reason string `json:"reason"`
}

// Worker is the document of a worker sidecar.
type Worker struct {
	Namespace string `json:"namespace"`
	Pool      string `json:"pool"`
	PoolUID   string `json:"poolUID"`
	// Flows are what the worker pulls from. Their names are not reloadable: a pool that changes them has another document.
	Flows []WorkerFlow `json:"flows,omitempty"`
	// Flow, ProducerAddress and ProducerHost repeat the first of Flows for sidecars that know of one flow only.
	Flow            string `json:"flow"`
	ProducerAddress string `json:"producerAddress"`
	ProducerHost    string `json:"producerHost"`

	// DedupMaxProducers and DedupIdleSec bound what is remembered about producers; 0 is no limit.
	DedupMaxProducers int   `json:"dedupMaxProducers"`
	DedupIdleSec      int64 `json:"dedupProducerIdleSeconds"`

	Window           int   `json:"flowControlWindow"` // of each flow
	ResendIntervalMS int64 `json:"resendIntervalMilliseconds"`
	Concurrency      int   `json:"concurrency"`
	// Handler is HandlerStream where the app takes jobs from the stream on WorkerSocket, and empty where they are posted to it over HTTP.
	Handler           string `json:"handler,omitempty"`
	HandlerPort       int32  `json:"handlerPort"`
	HandlerPath       string `json:"handlerPath"`
	HandlerTimeoutSec int64  `json:"handlerTimeoutSeconds"`
	// RejectStatuses and DelayStatuses are those of the pool's spec.handler.http.
	RejectStatuses []int32 `json:"rejectStatuses,omitempty"`
	DelayStatuses  []int32 `json:"delayStatuses,omitempty"`
	// HangPolicy is the pool's spec.handler.hangPolicy. Empty means Restart.
	HangPolicy string `json:"hangPolicy,omitempty"`
	// ForceCancelAfterSec is the pool's spec.handler.forceCancelAfterSeconds.
	ForceCancelAfterSec int64 `json:"forceCancelAfterSeconds,omitempty"`
	// MaxJobs is the pool's spec.maxJobsPerWorker. 0 means no limit.
	MaxJobs int `json:"maxJobs,omitempty"`
	// DrainSignal is the pool's spec.handler.command.drainSignal.
	DrainSignal string `json:"drainSignal,omitempty"`
	// LeaseRenewSec is how often the sidecar renews the Lease of its pod.
	LeaseRenewSec int64 `json:"leaseRenewSeconds,omitempty"`
	// LeaseRenewBoundSec replaces LeaseRenewSec while the worker is bound to all its flows. An
	// operator that does not take a binding as proof of life leaves it out.
	LeaseRenewBoundSec int64 `json:"leaseRenewBoundSeconds,omitempty"`
}

// HandlerStream is the Worker.Handler of an app that opens a stream.
const HandlerStream = "stream"

// Values of Worker.HangPolicy other than the default.
const (
	HangDisconnect = "Disconnect"
	HangWait       = "Wait"
)

// WorkerFlow is one flow as a worker sees it.
type WorkerFlow struct {
	Name string `json:"name"`
	// ProducerAddress is host:port of the flow's WorkPulling service, ProducerHost the server name to verify.
	ProducerAddress string `json:"producerAddress"`
	ProducerHost    string `json:"producerHost"`
}

// AllFlows returns Flows, or the only flow of a document that lists none.
func (w Worker) AllFlows() []WorkerFlow {
	if len(w.Flows) > 0 {
		return w.Flows
	}
	return []WorkerFlow{{Name: w.Flow, ProducerAddress: w.ProducerAddress, ProducerHost: w.ProducerHost}}
}

// Marshal returns the document for the ConfigMap key config.json, and its hash, which sidecars report as config_hash.
func Marshal[T Producer | Worker | Source](doc T) (text, hash string, err error) {
	raw, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		return "", "", fmt.Errorf("encoding the runtime configuration: %w", err)
	}
	return string(raw), Hash(raw), nil
}

// Hash identifies one version of a document.
func Hash(raw []byte) string {
	sum := sha256.Sum256(raw)
	return hex.EncodeToString(sum[:8])
}

// QueuePosition says how far a queue had come when it was last loaded under RecoverNonce.
type QueuePosition struct {
	RecoverNonce int64 `json:"recoverNonce,omitempty"`
	LastSequence int64 `json:"lastSequence,omitempty"`
	// Used says that the queue has stored jobs, where LastSequence is left out.
	Used bool `json:"used,omitempty"`
}
