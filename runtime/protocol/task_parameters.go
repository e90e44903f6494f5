package protocol

import "slices"

// Parameters are the members that a task takes in the JSON object of a payload. They let a submitter
// notice a mistake early. The producer does not check jobs against them.
type Parameters struct {
	Required []string `json:"required,omitempty"`
	Optional []string `json:"optional,omitempty"`
	// Others says that members with further names are taken too.
	Others bool `json:"others,omitzero"`
	// AnyCase says that the worker ignores the case of names, as encoding/json does.
	AnyCase bool `json:"anyCase,omitzero"`
}

// Names returns the required names, and then the optional ones.
func (p *Parameters) Names() []string { return slices.Concat(p.Required, p.Optional) }

// Union returns parameters that take every payload which p or other takes. Nil takes any payload.
func (p *Parameters) Union(other *Parameters) *Parameters {
	if p == nil || other == nil {
		return nil
	}
	union := &Parameters{Others: p.Others || other.Others, AnyCase: p.AnyCase || other.AnyCase}
	seen := map[string]bool{}
	for _, name := range slices.Concat(p.Names(), other.Names()) {
		switch {
		case seen[name]:
		case slices.Contains(p.Required, name) && slices.Contains(other.Required, name):
			union.Required = append(union.Required, name)
		default:
			union.Optional = append(union.Optional, name)
		}
		seen[name] = true
	}
	return union
}

func (p *Parameters) equal(other *Parameters) bool {
	if p == nil || other == nil {
		return p == other
	}
	sameNames := slices.Equal(p.Required, other.Required) && slices.Equal(p.Optional, other.Optional)
	return sameNames && p.Others == other.Others && p.AnyCase == other.AnyCase
}

// WithoutParameters returns the task's name and options, which == can compare.
func (t Task) WithoutParameters() Task {
	t.Parameters = nil
	return t
}

// WithinLimit returns the table, or a copy without parameters if it exceeds MaxTaskTableBytes.
func (t *TaskTable) WithinLimit() *TaskTable {
	if len(t.JSON()) <= MaxTaskTableBytes {
		return t
	}
	bare := &TaskTable{Tasks: slices.Clone(t.Tasks), Others: t.Others}
	for i, task := range t.Tasks {
		bare.Tasks[i] = task.WithoutParameters()
	}
	return bare
}
