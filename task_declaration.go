package workpulling

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
	"regexp"
	"strconv"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// declare returns what the producer has to know about a task.
func declare[In any](name string, o TaskOptions) (protocol.Task, error) {
	task := protocol.Task{Name: name, Concurrency: o.Concurrency, Per: o.Per, Attempts: min(o.Attempts, maxAttempts)}
	if o.Rate != "" {
		rate, ok := parseRate(o.Rate)
		if !ok {
			return task, fmt.Errorf(`task %q has the Rate %q; write a positive number and a unit, as in "2/s", "100/m", "1000/h" or "5/d"`, name, o.Rate)
		}
		task.StartsPerSecond = rate
	}
	input := reflect.TypeFor[In]()
	task.Parameters = parametersOf(input)
	if o.Per != "" && !hasMember[In](o.Per) {
		return task, fmt.Errorf("task %q has Per %q, but its input %v has no such member; use the JSON name of one of its fields", name, o.Per, input)
	}
	if o.OnFailure != nil {
		onFailure := o.OnFailure.definition()
		if onFailure.Name == "" {
			return task, fmt.Errorf("the OnFailure of task %q is not defined yet; call its NewTask first", name)
		}
		if !takesInput(onFailure.input, input) {
			return task, fmt.Errorf("the failure task %q takes %v, but gets the input of task %q; let it take %v or json.RawMessage",
				onFailure.Name, onFailure.input, name, input)
		}
		task.OnFailure = onFailure.Name
	}
	return task, task.Validate()
}

var (
	ratePattern = regexp.MustCompile(`^(\d+(?:\.\d+)?)/([a-z]+)$`)
	unitSeconds = map[string]float64{
		"s": 1, "sec": 1, "second": 1, "m": 60, "min": 60, "minute": 60, "h": 3600, "hour": 3600, "d": 86400, "day": 86400,
	}
)

// parseRate returns the starts a second of a text such as "100/m".
func parseRate(text string) (rate float64, ok bool) {
	parts := ratePattern.FindStringSubmatch(text)
	if len(parts) == 0 || unitSeconds[parts[2]] == 0 {
		return 0, false
	}
	count, err := strconv.ParseFloat(parts[1], 64)
	rate = count / unitSeconds[parts[2]]
	return rate, err == nil && rate > 0
}

// hasMember reports whether T's JSON can be an object with exactly this member. It asks the decoder,
// which knows the rules of tags and embedded fields.
func hasMember[T any](name string) bool {
	if reflect.PointerTo(withoutPointer(reflect.TypeFor[T]())).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return true
	}
	object, _ := json.Marshal(map[string]any{name: nil}) // it cannot fail
	return jsonv2.Unmarshal(object, new(T), json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true), jsonv2.MatchCaseInsensitiveNames(false)) == nil
}

// takesInput reports whether every JSON value of the type input can be decoded into the type taken.
func takesInput(taken, input reflect.Type) bool {
	switch withoutPointer(taken) {
	case withoutPointer(input), reflect.TypeFor[json.RawMessage](), reflect.TypeFor[any]():
		return true
	}
	return false
}

func withoutPointer(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
