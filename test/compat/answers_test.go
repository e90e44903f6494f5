//go:build compat

package compat

import (
	"net/http"
	"slices"
	"strings"
)

// answer returns the answer to a GET in the form of flow.Answers.
func (r *run) answer(f *flow, path string) (any, error) {
	body, err := r.settledRequest(f, http.MethodGet, path, nil, nil)
	if err != nil {
		return nil, err
	}
	if strings.HasSuffix(path, "/payload") || strings.HasSuffix(path, "/result") {
		return summarize(body), nil
	}
	return decode[any](r.t, body), nil
}

func (r *run) schedules(f *flow) []schedule {
	return decode[struct{ Schedules []schedule }](r.t, r.call(f, http.MethodGet, "status")).Schedules
}

var (
	// unstoredFields are estimates and texts that a producer works out when it is asked.
	unstoredFields = []string{"retriesEnd", "warning", "blocked", "blockedBy", "jobsPerSecond", "secondsLeft"}
	// backOffFields change when a back-off ends. The comparison of exports covers that time.
	backOffFields = []string{"phase", "nextTry", "notBefore"}
)

// projectOnto returns the part of a JSON value that a recorded one has too. This tree may add fields.
// It leaves out the fields that depend on the time, so apply it to the recorded value too.
func projectOnto(recorded, value any) any {
	switch value := value.(type) {
	case map[string]any:
		fields, _ := recorded.(map[string]any)
		attempts, _ := fields["attempts"].(float64)
		isRetrying := fields["state"] == stored && attempts > 0
		projected := map[string]any{}
		for name, field := range fields {
			endsWithBackOff := isRetrying && slices.Contains(backOffFields, name)
			if !endsWithBackOff && !slices.Contains(unstoredFields, name) {
				projected[name] = projectOnto(field, value[name])
			}
		}
		return projected
	case []any:
		items, _ := recorded.([]any)
		projected := slices.Clone(value)
		for n := range min(len(items), len(value)) {
			projected[n] = projectOnto(items[n], value[n])
		}
		return projected
	}
	return value
}
