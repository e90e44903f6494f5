package delivery

import (
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/tasks"
)

// Todo is what the host of a Controller must do after a step, in the order of Actions. What there is to do for every single job stands in
// a list of its own, one for each kind, and a mark without content holds its place among the Actions: the lists are used again and again,
// where an action for each job would be memory for each.
type Todo struct {
	Actions []Action
	// Stored has an entry for each TellStored among the Actions, in their order, Settled one for each TellSettled.
	Stored  []StoredTo
	Settled []JobSettled
	// Failures are the tries that failed in this step, for the log. They have no mark among Actions.
	Failures []Failure
	// Attempts are all tries that ended in this step, for statistics. Their Wait is only an upper bound,
	// because the Controller does not know when a job was stored.
	Attempts []tasks.Attempt
}

type (
	// TellStored stands for the next entry of Todo.Stored.
	TellStored struct{}
	// TellSettled stands for the next entry of Todo.Settled.
	TellSettled struct{}
	// StoredTo is a ToProducer with a Stored.
	StoredTo struct {
		Conn   ConnID
		Stored protocol.Stored
	}
)

func (TellStored) controllerAction()  {}
func (TellSettled) controllerAction() {}

func (t *Todo) stored(s StoredTo) {
	t.Stored = append(t.Stored, s)
	t.Actions = append(t.Actions, TellStored{})
}

func (t *Todo) settled(s JobSettled) {
	t.Settled = append(t.Settled, s)
	t.Actions = append(t.Actions, TellSettled{})
}

// reset empties the lists, to be filled again.
func (t *Todo) reset() {
	clear(t.Actions)
	clear(t.Stored)
	clear(t.Settled)
	clear(t.Attempts)
	t.Attempts = t.Attempts[:0]
	clear(t.Failures)
	t.Failures = t.Failures[:0]
	t.Actions = t.Actions[:0]
	t.Stored = t.Stored[:0]
	t.Settled = t.Settled[:0]
}

// appendTo appends an action for each thing to do.
func (t *Todo) appendTo(actions []Action) []Action {
	stored, settled := 0, 0
	for _, a := range t.Actions {
		switch a.(type) {
		case TellStored:
			a = ToProducer{t.Stored[stored].Conn, t.Stored[stored].Stored}
			stored++
		case TellSettled:
			a = t.Settled[settled]
			settled++
		}
		actions = append(actions, a)
	}
	return actions
}
