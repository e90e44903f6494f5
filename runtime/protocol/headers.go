package protocol

// Keys of Job.Headers. All keys are lower case; a submitter's other headers are not kept.
const (
	// HeaderContentType is the media type of the payload.
	HeaderContentType = "content-type"
	// HeaderCloudEvent prefixes every CloudEvents attribute, as in the HTTP binary mode: ce-id, ce-source, ce-type, ce-time, ce-<extension>.
	HeaderCloudEvent = "ce-"
	// HeaderTraceParent and HeaderTraceState are the W3C trace context of the submission.
	HeaderTraceParent = "traceparent"
	HeaderTraceState  = "tracestate"
)

// Keys of the scheduling options; see ParseSchedule. Each has a second spelling as a CloudEvents
// extension, without hyphens: ce-workpullingnotbefore.
const (
	HeaderNotBefore = "workpulling-not-before"
	HeaderDelay     = "workpulling-delay"
	HeaderExpires   = "workpulling-expires"
	HeaderPriority  = "workpulling-priority"
	HeaderKey       = "workpulling-key"
	// HeaderUnique is "true", or UniqueNamePrefix and a name.
	HeaderUnique = "workpulling-unique"
)

// UniqueNamePrefix precedes the name in HeaderUnique.
const UniqueNamePrefix = "name="

// Keys that a producer gives to the job of a Task.OnFailure.
const (
	// HeaderFailed is the id of the dead letter, and HeaderFailureReason why it became one.
	HeaderFailed        = "ce-workpullingfailed"
	HeaderFailureReason = "ce-workpullingreason"
)
