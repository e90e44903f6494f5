package schedules

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// rule is a parsed schedule. The zero value is that of a removed one.
type rule struct {
	runtimeconfig.Schedule
	version string // changes with every edit
	invalid error
	warning string             // why a valid rule runs more often than it seems to
	fields  *cron.SpecSchedule // nil for a fixed period
}

func newRule(s runtimeconfig.Schedule) rule {
	text, _ := json.Marshal(s) // strings and numbers cannot fail
	r := rule{Schedule: s, version: fmt.Sprintf("%.8x", sha256.Sum256(text))}
	if s.EverySec <= 0 {
		r.fields, r.invalid = parseCron(s.Cron, s.TimeZone)
	}
	if r.fields != nil {
		r.warning = oversizedStep(s.Cron)
	}
	return r
}

func (r rule) removed() bool { return r.version == "" }

func (r rule) describe() string {
	if r.EverySec > 0 {
		return fmt.Sprintf("every %ds", r.EverySec)
	}
	return r.Cron + " " + cmp.Or(r.TimeZone, "UTC")
}

func (r rule) job(id string) protocol.Job {
	payload := []byte(cmp.Or(r.Payload, "{}"))
	headers := map[string]string{cloudevents.TypeHeader: cmp.Or(r.Type, cloudevents.DefaultType), protocol.HeaderContentType: "application/json"}
	if !json.Valid(payload) {
		headers[protocol.HeaderContentType] = "text/plain; charset=utf-8"
	}
	return protocol.Job{MessageID: id, Headers: headers, Payload: payload}
}

// next returns the first occurrence after a time, or zero if there is none. A period counts from start.
func (r rule) next(start, after time.Time) time.Time {
	const everyHour = 1<<24 - 1
	switch {
	case r.EverySec > 0:
		period := time.Duration(r.EverySec) * time.Second
		return start.Add(after.Sub(start).Truncate(period) + period)
	case r.fields == nil:
		return time.Time{}
	case r.fields.Hour&everyHour == everyHour: // it keeps its pace when the clocks change
		return r.fields.Next(after)
	}
	// The library skips a missing hour and repeats a double one, so it gets local readings as UTC.
	zone := r.fields.Location
	inUTC := *r.fields
	inUTC.Location = time.UTC
	for reading := inUTC.Next(after.Add(offset(after, zone))); !reading.IsZero(); reading = inUTC.Next(reading) {
		if at := firstInstant(reading, zone); at.After(after) {
			return at
		}
	}
	return time.Time{}
}

// firstInstant returns when a zone's clocks first show a reading, or jump over it.
func firstInstant(reading time.Time, zone *time.Location) time.Time {
	before := offset(reading.Add(-24*time.Hour), zone)
	for _, candidate := range []time.Duration{before, offset(reading.Add(24*time.Hour), zone)} {
		if at := reading.Add(-candidate); offset(at, zone) == candidate {
			return at
		}
	}
	jump, _ := reading.Add(-before).In(zone).ZoneBounds()
	return jump.UTC()
}

func offset(at time.Time, zone *time.Location) time.Duration {
	_, seconds := at.In(zone).Zone()
	return time.Duration(seconds) * time.Second
}
