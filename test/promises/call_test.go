package promises

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// uniqueContent is the options.unique of a job whose content is its name.
const uniqueContent = "true"

// options are what a caller chooses for one job.
type options struct {
	task, id, unique, key, priority string
	// account and region are the arguments. account is JSON, so that a value can have several spellings.
	account, region string
	delay, expires  time.Duration
}

func (o options) String() string {
	words := []string{fmt.Sprintf("%s(%s, %s)", o.task, o.account, o.region)}
	add := func(name string, value any, isSet bool) {
		if isSet {
			words = append(words, fmt.Sprint(name, "=", value))
		}
	}
	add("id", o.id, o.id != "")
	add("unique", o.unique, o.unique != "")
	add("key", o.key, o.key != "")
	add("priority", o.priority, o.priority != "")
	add("delay", o.delay, o.delay > 0)
	add("expires", o.expires, o.expires > 0)
	return strings.Join(words, " ")
}

// call is one set of arguments that a user has sent, and what became of it. A merge or a
// replacement gives its job to a later call.
type call struct {
	options
	number int
	// turn is the number of the call whose place it has: its own, or that of the call that it replaced.
	turn     int
	calledAt time.Time
	batch    *batch
	// payload is nil unless a file has given the arguments their form.
	payload []byte
	// isRow says that it was written to the outbox, and isReplacement that it asked to replace a job.
	isRow, isReplacement bool
	// repeat sends the same request again. It is nil if that would not be a repeat.
	repeat func(context.Context)

	// job is the id under which the queue has stored it, and state the last one that a look-up gave.
	job, state string
	// schedule has the key and the priority that it was stored with.
	schedule protocol.Schedule
	// heir is the call that has taken its job.
	heir *call

	asked, acknowledged, refused, repeated tick
	// rowAfterEnd is when it was committed again, although its job would not run. setAside is about its last row.
	rowAfterEnd, setAside tick
	// stored, storedAgain and displaced are writes of the queue.
	stored, storedAgain, displaced tick
	// cancelAsked precedes a request, and the next three follow an answer.
	cancelAsked, cancelled, dropped, erased tick
	// stopped follows the cancellation of a job that has led to its batch, if it was unfinished even then.
	stopped tick
	// These are when a look-up first showed it.
	confirmed, died, forgotten tick
	redrives                   []tick
}

func (c *call) String() string { return fmt.Sprint("call ", c.number) }

func (w *world) newCall(o options) *call {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := &call{options: o, number: len(w.calls), turn: len(w.calls), calledAt: time.Now()}
	w.calls = append(w.calls, c)
	return c
}

// callPrefix puts a call's number into the content type. That reaches handlers and failure jobs,
// and unlike the payload, it is no part of a unique name.
const callPrefix = "application/json; call="

// numberOf returns the number of the call whose arguments a job has.
func numberOf(job protocol.Job) int {
	number, _ := strconv.Atoi(strings.TrimPrefix(job.Headers[protocol.HeaderContentType], callPrefix)) // asJob wrote it
	return number
}

func (c *call) asJob() protocol.Job {
	headers := map[string]string{cloudevents.TypeHeader: c.task, protocol.HeaderContentType: fmt.Sprint(callPrefix, c.number)}
	set := func(name, value string, isSet bool) {
		if isSet {
			headers[name] = value
		}
	}
	set(protocol.HeaderKey, c.key, c.key != "")
	set(protocol.HeaderPriority, c.priority, c.priority != "")
	set(protocol.HeaderDelay, c.delay.String(), c.delay > 0)
	set(protocol.HeaderExpires, c.calledAt.Add(c.expires).Format(time.RFC3339Nano), c.expires > 0)
	set(protocol.HeaderUnique, protocol.UniqueNamePrefix+c.unique, c.unique != "")
	set(protocol.HeaderUnique, uniqueContent, c.unique == uniqueContent)
	payload := c.payload
	if payload == nil {
		payload = fmt.Appendf(nil, `{"account":%s,"region":%q}`, cmp.Or(c.account, "0"), c.region)
	}
	return protocol.Job{MessageID: cmp.Or(c.id, fmt.Sprint("job-", c.number)), Headers: headers, Payload: payload}
}

// sharesName reports whether two calls have the same unique name.
func (c *call) sharesName(other *call) bool {
	if c.unique == "" || c.unique != other.unique || c.task != other.task || c.key != other.key {
		return false
	}
	sameArguments := c.account == other.account && c.region == other.region
	return c.unique != uniqueContent || sameArguments
}

// current returns the calls whose arguments a job has, if that is in one of the states. No state
// means any.
func (w *world) current(states ...string) []*call {
	return where(w.calls, func(c *call) bool {
		inState := len(states) == 0 || slices.Contains(states, c.state)
		return c.stored != 0 && c.heir == nil && inState
	})
}

// holder returns the call whose arguments a job has, or nil.
func (w *world) holder(id string) *call {
	for _, c := range w.current() {
		if c.job == id {
			return c
		}
	}
	return nil
}

func where[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(item T) bool { return !keep(item) })
}
