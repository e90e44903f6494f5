package children

// Indexes of the operator's cache. The pool controller registers them; both controllers list by them.
const (
	// IndexController indexes pods by the UID of their controller.
	IndexController = "metadata.controllerUID"
	// IndexAccount indexes pods by the name of their ServiceAccount.
	IndexAccount = "spec.serviceAccountName"
	// IndexFlow indexes pools by the names of their flows.
	IndexFlow = "spec.flows"
)
