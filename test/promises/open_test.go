package promises

// open lists the promises that the product does not keep yet. They fail the test only with -open.
// The blank lines let each be deleted without a conflict.
var open = []string{
	// Unique names, failure jobs and erasure.
	"Jobs of a unique name never overlap.",

	"An older call of a unique name never starts after a newer one.",

	"A stored call supersedes the older dead letters of its unique name.",

	"Calls with different keys never merge.",

	"A job waits for ever only if it needs a decision.", // after a merge of two keys

	"A job is cancelled only on request, or for a newer job of its unique name.",

	"A failure job never overlaps its job, or a job of that unique name.",

	"A failure job never starts after its job has succeeded.",

	"A failure job never starts after a newer job of its unique name.",

	"A failure job has the key and the priority of its job.",

	"An erasure, a drop or a replacement removes the old arguments from the job and from its failure jobs.",

	// An edit whose write lost its answer is reported as refused.
	"An acknowledged call is stored, and a refused call is not.",

	// Retention.
	"Large results do not make the flow forget an id.",
}
