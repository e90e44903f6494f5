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
)

// Verbs returns all verbs.
func Verbs() []string {
	return []string{
		VerbCreate, VerbGet, VerbList, VerbUpdate, VerbDelete, VerbRead, VerbExport, VerbImport,
		VerbBrowse, VerbReadPayload, VerbReadResult, VerbCancel, VerbRun, VerbErase,
	}
}
