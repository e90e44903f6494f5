package promises

// open lists the promises that the product does not keep yet. They fail the test only with -open.
// The blank lines let each be deleted without a conflict.
var open = []string{
	// Retention.
	"Large results do not make the flow forget an id.",
}
