package flowstate

// Action is the first step of a remedy as data, so that a user interface can link to it.
type Action struct {
	Verb Verb `json:"verb"`
	// State and Type select the jobs to list, together with the problem's key. Empty means any.
	State string `json:"state,omitempty"`
	Type  string `json:"type,omitempty"`
}

// Verb says what an Action does.
type Verb string

const (
	// VerbList lists jobs.
	VerbList Verb = "list"
	// VerbResume resumes the flow.
	VerbResume Verb = "resume"
)

// listing returns p with a remedy that starts from the jobs in a state, named as in the HTTP API.
func (p Problem) listing(state string) Problem {
	p.Action = Action{Verb: VerbList, State: state}
	return p
}
