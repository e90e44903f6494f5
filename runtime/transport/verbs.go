package transport

// The RBAC verbs on workpullingflows/jobs, for Authenticator.AuthenticateSubmitter.
const (
	VerbCreate = "create"
	VerbGet    = "get"
	VerbList   = "list"
	VerbUpdate = "update"
	VerbDelete = "delete"
	VerbRead   = "read"   // payloads of dead letters
	VerbExport = "export" // the whole queue, with all payloads
	VerbImport = "import"

	VerbBrowse      = "browse"       // lists of jobs and keys
	VerbReadPayload = "read-payload" // payloads of jobs, the answers of failed attempts, and the text of errors
	VerbReadResult  = "read-result"
	VerbCancel      = "cancel"
	VerbRun         = "run"   // start a scheduled job now
	VerbErase       = "erase" // the input, logs and result of a finished job

	// VerbShare admits to no operation. It makes an account part of the flow's app; see Submitter.App.
	VerbShare = "share"
)

// Verbs returns all verbs that admit to an operation.
func Verbs() []string {
	return []string{
		VerbCreate, VerbGet, VerbList, VerbUpdate, VerbDelete, VerbRead, VerbExport, VerbImport,
		VerbBrowse, VerbReadPayload, VerbReadResult, VerbCancel, VerbRun, VerbErase,
	}
}
