package intake

import (
	"net/http"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/transport"
)

const (
	typeJSON    = "application/json"
	typeProblem = "application/problem+json"
)

// ProblemBase is what every type of problem begins with. The rest is the slug of its Kind, which never changes its meaning.
const ProblemBase = "https://workpulling.dev/problems/"

// Kind is one type of problem that the intake answers with.
type Kind struct {
	// Slug is the end of the type.
	Slug string
	// Status is the HTTP status, of the answer or of the line that the problem is about.
	Status int
	Title  string
	// Help is what it means and what to do. It is the detail, where the answer has none of its own.
	Help string
}

var kinds []Kind

// kind registers a Kind, so that Problems lists it for the reference documentation.
func kind(status int, slug, title, help string) Kind {
	k := Kind{Slug: slug, Status: status, Title: title, Help: help}
	kinds = append(kinds, k)
	return k
}

// Problems are all kinds, by slug.
func Problems() []Kind {
	return slices.SortedFunc(slices.Values(kinds), func(a, b Kind) int { return strings.Compare(a.Slug, b.Slug) })
}

func (k Kind) problem() problem { return k.because(k.Help) }

func (k Kind) because(detail string) problem {
	return problem{Type: ProblemBase + k.Slug, Title: k.Title, Status: k.Status, Detail: detail}
}

// About jobs.
var (
	kindInvalid = kind(http.StatusBadRequest, "invalid", "The request breaks a rule",
		"The detail says which rule. Nothing was stored, and a repeat is refused as well.")
	kindTruncated = kind(http.StatusBadRequest, "truncated", "The body ended early",
		"Nothing of this job was stored. Repeat the request.")
	kindBodyLate = kind(http.StatusRequestTimeout, "body-late", "The body did not arrive in time",
		"A request has a minute to arrive. Nothing was stored. Repeat the request.")
	kindTooLarge = kind(http.StatusRequestEntityTooLarge, "too-large", "The body is too large",
		"Nothing was stored. The detail names the limit: spec.payload.maxBytes of the flow, or that of an event in JSON format or of a batch.")
	kindEncoded = kind(http.StatusUnsupportedMediaType, "encoded", "The body is compressed",
		"Send it without Content-Encoding, or declare the format in Content-Type and decompress it in your handler.")
	kindMismatch = kind(http.StatusUnprocessableEntity, "id-reused", "The id is known with another body",
		"The first body is kept, and nothing was stored. Use a new id for a new job.")
	kindNoCredit = kind(http.StatusTooManyRequests, "no-credit", "The flow takes no more jobs right now",
		"The backlog is full, or no worker has room. Nothing was stored: repeat the request after the time in Retry-After.")
	kindTooManyWaits = kind(http.StatusTooManyRequests, "too-many-waits", "Too many callers wait for jobs",
		"The job is not affected. Ask again after the time in Retry-After. For many jobs, read a batch's results or use a callback.")
	kindKeyFull = kind(http.StatusTooManyRequests, "key-full", "The job's key takes no more jobs right now",
		"The key has as many unfinished jobs as spec.keys.maxJobs allows, or an earlier job of the key in this request was refused for that. "+
			"Other keys are not affected. Nothing was stored: repeat the job after the time in Retry-After.")
	kindSuspended = kind(http.StatusServiceUnavailable, "suspended", "The flow takes no new jobs",
		"It is suspended, being deleted, or failed. Nothing was stored: try again when it is open.")
	kindRefused = kind(http.StatusServiceUnavailable, "refused", "The flow refused the job",
		"The detail says why. Nothing was stored.")
	kindQueueFull = kind(http.StatusServiceUnavailable, "queue-full", "The queue has no room",
		"Its volume, database or memory is full, or read-only. Nothing was stored, and earlier jobs still run: "+
			"repeat the request after the time in Retry-After. The flow's status says how to make room.")
	kindUnavailable = kind(http.StatusServiceUnavailable, "unavailable", "The flow cannot answer now",
		noAnswerDetail+" "+repeatWithSameID)
	kindNoActive = kind(http.StatusServiceUnavailable, "no-active-producer", "No producer owns the queue at the moment",
		"One of them is about to take over. "+repeatLater)
	kindDeadLettered = kind(http.StatusConflict, "dead-lettered", "The job failed for good",
		"It is kept as a dead letter until a person re-drives or drops it. A repeat of the request cannot help.")
	kindNotConfirmed = kind(http.StatusGatewayTimeout, "not-confirmed-yet", "The job is stored, but not confirmed yet",
		"It will be processed without a repeat of this request. Look it up: its path is the instance.")
	kindDamaged = kind(http.StatusGone, "damaged", "The stored job is damaged",
		jobs.DamagedAdvice)
	kindNotFound = kind(http.StatusNotFound, "not-found", "No such job",
		"It was never stored under this id, still waits in an outbox, has finished and was removed because of its age or of spec.results.maxBytes, or was lost in a store regression.")
)

// About operations on stored jobs.
var (
	kindUnsupported = kind(http.StatusNotImplemented, "unsupported", "The flow does not support this",
		"Its queue keeps only plain jobs, and the detail names the feature. Nothing was stored or changed.")
	kindCancelled = kind(http.StatusConflict, string(jobs.Cancelled), "The job was cancelled",
		"It will not run again. To run the work after all, submit it with Workpulling-Replace: true, or under a new id.")

	jobProblems = map[jobs.Problem]Kind{
		jobs.Cancelled: kindCancelled, jobs.DeadLettered: kindDeadLettered, jobs.Damaged: kindDamaged, jobs.Mismatch: kindMismatch,
		jobs.NotFinished: kind(http.StatusConflict, string(jobs.NotFinished), "The job has not finished",
			"It has no result yet, and cannot be erased. To wait for its result, ask with wait=confirmed."),
		jobs.AlreadyFinished: kind(http.StatusConflict, string(jobs.AlreadyFinished), "The job has finished",
			"Nothing was changed. Look the job up to see how it ended. A dead letter can be redriven or dropped."),
		jobs.FailureJobOwed: kind(http.StatusConflict, string(jobs.FailureJobOwed), "The dead letter still needs its failure job",
			"The queue has no room for that job, so the dead letter stays. Let the workers run the stored failure jobs, or make room, and repeat the drop."),
		jobs.CannotForce: kind(http.StatusConflict, string(jobs.CannotForce), "The cancellation cannot be forced",
			"Nothing was changed. The pool's hangPolicy is Wait, or the job's worker does not support force. Cancel without it."),
		jobs.NoSuchBatch: kind(http.StatusNotFound, string(jobs.NoSuchBatch), "No such batch",
			"No job has joined it, or it was removed with its results. Another account's batch needs its full id."),
		jobs.AmbiguousBatch: kind(http.StatusConflict, string(jobs.AmbiguousBatch), "Several batches have this name",
			"They belong to different accounts. Give the id of one, which the list of batches shows."),
		jobs.BatchCancelled: kind(http.StatusConflict, string(jobs.BatchCancelled), "The batch was cancelled",
			"That happened after the submission began. Nothing was stored: stop submitting, or begin again with the batch's new count of cancellations."),
		jobs.BatchSealed: kind(http.StatusConflict, string(jobs.BatchSealed), "The batch already has its final step",
			"It takes no new job, because the step could miss it. Nothing was stored: submit the job in a batch with another name."),
		jobs.ResultsOff: kind(http.StatusNotFound, string(jobs.ResultsOff), "The flow keeps no results",
			"Set spec.results in the flow to keep those of later jobs."),
		jobs.ResultExpired: kind(http.StatusGone, string(jobs.ResultExpired), "The result is no longer stored",
			"The job succeeded. Unless it was erased, read results sooner, or raise retentionSeconds and maxBytes in spec.results."),
		jobs.ResultTooLarge: kind(http.StatusGone, string(jobs.ResultTooLarge), "The result was too large to keep",
			"The job succeeded and does not run again. Raise spec.results.maxResultBytes, or return a reference to the data."),
		jobs.ResultOmitted: kind(http.StatusGone, string(jobs.ResultOmitted), "The result is not available",
			"The job succeeded and does not run again. The detail says whether the queue was full, the worker returned no result or could not encode it, or the stored one is damaged."),
	}
)

// About streams. The stream ends behind a line with one of them; what comes after was not taken.
var (
	kindLate = kind(http.StatusRequestTimeout, "line-late", "The next line did not come in time",
		"A line must arrive within a minute plus the ?wait timeout. The lines before are answered; send the rest with another request.")
	kindStreamOver = kind(http.StatusServiceUnavailable, "stream-over", "The stream is over",
		"It has lasted an hour, or the producer stops. The lines before are answered; send the rest with another request.")
)

// About requests.
var (
	kindUnknownFlow = kind(http.StatusNotFound, "unknown-flow", "No such flow here",
		"An intake serves one flow; the detail says which.")
	kindNoPath = kind(http.StatusNotFound, "no-such-path", "Nothing is served under this path",
		"The intake's OpenAPI document lists the paths.")
	kindMethod = kind(http.StatusMethodNotAllowed, "method-not-allowed", "The path does not take this method",
		"The header Allow says which it takes.")
	kindInternal = kind(http.StatusInternalServerError, "internal", "The intake has a bug",
		"Whether something was stored is not known; a repeat with the same id is safe. Search the producer's log for the instance.")
)

const (
	titleToken   = "The token is not accepted"
	titleAddress = "The caller is not known by its address"
	titleRights  = "The caller may not do this"
	titleUnknown = "The caller cannot be checked now"
)

// About the caller.
var (
	kindTokenInvalid = kind(http.StatusUnauthorized, string(transport.LabelTokenInvalid), titleToken,
		"It is not from this cluster, or it was changed.")

	refusals = map[transport.Label]Kind{
		transport.LabelTokenInvalid: kindTokenInvalid,
		transport.LabelTokenMissing: kind(http.StatusUnauthorized, string(transport.LabelTokenMissing), titleToken,
			"There is none: send it as Authorization: Bearer."),
		transport.LabelTokenExpired: kind(http.StatusUnauthorized, string(transport.LabelTokenExpired), titleToken,
			"It has expired: read the file of a projected token again."),
		transport.LabelTokenAudience: kind(http.StatusUnauthorized, string(transport.LabelTokenAudience), titleToken,
			"It was issued for another audience than workpulling.dev."),
		transport.LabelTokenDefaultAudience: kind(http.StatusUnauthorized, string(transport.LabelTokenDefaultAudience), titleToken,
			"It was issued for the API server: ask for one of audience workpulling.dev."),
		transport.LabelTokenIssuer: kind(http.StatusUnauthorized, string(transport.LabelTokenIssuer), titleToken,
			"Its issuer is not this cluster's ServiceAccount issuer, and the API server does not accept it."),
		transport.LabelTokenKey: kind(http.StatusUnauthorized, string(transport.LabelTokenKey), titleToken,
			"It is signed with a key that this cluster does not have."),
		transport.LabelTokenSignature: kind(http.StatusUnauthorized, string(transport.LabelTokenSignature), titleToken,
			"Its signature is wrong."),
		transport.LabelTokenLegacy: kind(http.StatusUnauthorized, string(transport.LabelTokenLegacy), titleToken,
			"It comes from a Secret, so it has no audience or expiry: use a projected token."),
		transport.LabelTokenUnbound: kind(http.StatusUnauthorized, string(transport.LabelTokenUnbound), titleToken,
			"It is not bound to a pod."),
		transport.LabelPodDeleted: kind(http.StatusUnauthorized, string(transport.LabelPodDeleted), titleToken,
			"It is bound to a deleted object."),
		transport.LabelPodUnknown: kind(http.StatusUnauthorized, string(transport.LabelPodUnknown), titleToken,
			"It is bound to a pod that is not known."),
		transport.LabelPodTerminating: kind(http.StatusUnauthorized, string(transport.LabelPodTerminating), titleToken,
			"It is bound to a pod that is being deleted."),
		transport.LabelPodForeign: kind(http.StatusUnauthorized, string(transport.LabelPodForeign), titleToken,
			"It is bound to a pod that does not belong to this flow."),
		transport.LabelPeerMismatch: kind(http.StatusUnauthorized, string(transport.LabelPeerMismatch), titleToken,
			"It belongs to another peer than the one that is named."),
		transport.LabelAddressUnknown: kind(http.StatusUnauthorized, string(transport.LabelAddressUnknown), titleAddress,
			"There is no token, and no live pod of the flow's namespace has the address. A pod that has just started may repeat the request in a moment; "+
				"anybody else presents a token."),
		transport.LabelAddressHost: kind(http.StatusUnauthorized, string(transport.LabelAddressHost), titleAddress,
			"There is no token, and the address is a node's, as with hostNetwork: present a token."),
		transport.LabelAddressShared: kind(http.StatusUnauthorized, string(transport.LabelAddressShared), titleAddress,
			"There is no token, and several live pods report the address: repeat the request in a moment, or present a token."),
		transport.LabelAddressTerminating: kind(http.StatusUnauthorized, string(transport.LabelAddressTerminating), titleAddress,
			"There is no token, and the pod with the address is being deleted: present a token, or submit before the pod ends."),
		transport.LabelAddressFinished: kind(http.StatusUnauthorized, string(transport.LabelAddressFinished), titleAddress,
			"There is no token, and the pod with the address has ended: present a token."),
		transport.LabelAddressUnchecked: kind(http.StatusServiceUnavailable, string(transport.LabelAddressUnchecked), titleUnknown,
			"There is no token, and the address cannot be looked up now. Nothing was stored: repeat the request after the time in Retry-After."),
		transport.LabelServiceAccount: kind(http.StatusForbidden, string(transport.LabelServiceAccount), titleRights,
			"Its ServiceAccount or namespace is not allowed here."),
		transport.LabelForbidden: kind(http.StatusForbidden, string(transport.LabelForbidden), titleRights,
			"It lacks a verb on workpullingflows/jobs; the detail says which."),
		transport.LabelUnavailable: kind(http.StatusServiceUnavailable, "caller-unchecked", titleUnknown,
			"The API server does not answer. Nothing was stored: repeat the request after the time in Retry-After."),
		transport.LabelCoolingDown: kind(http.StatusServiceUnavailable, string(transport.LabelCoolingDown), titleUnknown,
			"It has sent too many malformed messages. Nothing was stored: repeat the request after the time in Retry-After."),
	}
)
