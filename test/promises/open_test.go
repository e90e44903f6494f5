package promises

// open lists the promises that the product does not keep yet. They fail the test only with -open.
var open []string
