package delivery

// ConsumerTodo is what the host of a ConsumerGroup must do after a step, as Todo is for a Controller.
type ConsumerTodo struct {
	Actions []ConsumerAction
	// Starts has an entry for each StartNext among the Actions, in their order.
	Starts []StartHandler
}

// StartNext stands for the next entry of ConsumerTodo.Starts.
type StartNext struct{}

func (StartNext) consumerAction() {}

func (t *ConsumerTodo) emit(a ConsumerAction) { t.Actions = append(t.Actions, a) }

func (t *ConsumerTodo) start(s StartHandler) {
	t.Starts = append(t.Starts, s)
	t.Actions = append(t.Actions, StartNext{})
}

func (t *ConsumerTodo) reset() {
	clear(t.Actions)
	clear(t.Starts)
	t.Actions, t.Starts = t.Actions[:0], t.Starts[:0]
}

func (t *ConsumerTodo) appendTo(actions []ConsumerAction) []ConsumerAction {
	started := 0
	for _, a := range t.Actions {
		if _, ok := a.(StartNext); ok {
			a = t.Starts[started]
			started++
		}
		actions = append(actions, a)
	}
	return actions
}
