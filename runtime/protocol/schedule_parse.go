package protocol

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// maxAhead bounds how far in the future a job's times may lie. It catches mistakes such as a Unix
// time given as a delay.
const maxAhead = 3650 * 24 * time.Hour

const optionPrefix = "workpulling"

// Indexes of options.
const (
	optionNotBefore = iota
	optionDelay
	optionExpires
	optionPriority
	optionKey
	optionUnique
)

// options are the two spellings of each option.
var options = [...]struct{ header, extension string }{
	optionNotBefore: {HeaderNotBefore, "ce-workpullingnotbefore"},
	optionDelay:     {HeaderDelay, "ce-workpullingdelay"},
	optionExpires:   {HeaderExpires, "ce-workpullingexpires"},
	optionPriority:  {HeaderPriority, "ce-workpullingpriority"},
	optionKey:       {HeaderKey, "ce-workpullingkey"},
	optionUnique:    {HeaderUnique, "ce-workpullingunique"},
}

// OptionOf returns the Header constant of the scheduling option that a key of Job.Headers names in
// either spelling, or "" for any other key.
func OptionOf(key string) string {
	for _, o := range &options {
		if key == o.header || key == o.extension {
			return o.header
		}
	}
	return ""
}

// HasOptions reports whether the headers have a scheduling option, even an invalid or misspelt one.
// If not, ParseSchedule returns nil.
func HasOptions(headers map[string]string) bool {
	for key := range headers {
		if resembledOption(key) != "" {
			return true
		}
	}
	return false
}

// KeyOf returns a job's key, or "" if it has none.
func KeyOf(headers map[string]string) string { return optionIn(headers, optionKey).value }

// UniqueOf returns the value of a job's HeaderUnique, or "" if the job is not unique.
func UniqueOf(headers map[string]string) string {
	if value := optionIn(headers, optionUnique).value; value != "false" {
		return value
	}
	return ""
}

// PriorityOf returns a job's priority, which is normal unless a valid option says otherwise.
func PriorityOf(headers map[string]string) Priority {
	priority, _ := parsePriority(optionIn(headers, optionPriority).value)
	return priority
}

// ParseSchedule returns the scheduling options in a job's headers, or nil if they ask for nothing.
// Durations count from now, and times may lie in the past. An error wraps ErrInvalid and names the
// header. HeaderUnique is only checked; see Schedule.Unique.
//
// A key that differs from an option's by a typing error is refused. Any other key is the
// submitter's own, even if it begins with "workpulling".
func ParseSchedule(headers map[string]string, now time.Time) (*Schedule, error) {
	if err := checkOptionNames(headers); err != nil {
		return nil, err
	}
	now = now.UTC() // also drops the monotonic reading
	start, delay := optionIn(headers, optionNotBefore), optionIn(headers, optionDelay)
	expires, priority, key := optionIn(headers, optionExpires), optionIn(headers, optionPriority), optionIn(headers, optionKey)
	var s Schedule
	var err error
	switch {
	case start.given() && delay.given():
		return nil, start.invalid(fmt.Errorf("and %s exclude each other", delay.name))
	case start.given():
		s.NotBefore, err = parseTime(start.value, now)
	case delay.given():
		start = delay
		s.NotBefore, err = parseDelay(delay.value, now)
	}
	if err != nil {
		return nil, start.invalid(err)
	}
	if expires.given() {
		if s.Expires, err = parseExpiry(expires.value, now); err != nil {
			return nil, expires.invalid(err)
		}
		if start.given() && !s.Expires.After(s.NotBefore) {
			return nil, expires.invalid(fmt.Errorf("must be later than %s, or the job could never start", start.name))
		}
	}
	if !s.NotBefore.After(now) {
		s.NotBefore = time.Time{}
	}
	if s.Priority, err = parsePriority(priority.value); err != nil && priority.given() {
		return nil, priority.invalid(err)
	}
	if s.Key = key.value; key.given() {
		if err := CheckID("the option "+key.name, s.Key); err != nil { // MaxKeyBytes is MaxIDBytes
			return nil, err
		}
	}
	if err := checkUnique(optionIn(headers, optionUnique)); err != nil {
		return nil, err
	}
	if s.IsZero() {
		return nil, nil
	}
	return &s, nil
}

func checkUnique(unique option) error {
	if name, isNamed := strings.CutPrefix(unique.value, UniqueNamePrefix); isNamed {
		return CheckID("the name in the option "+unique.name, name)
	}
	if unique.given() && unique.value != "true" && unique.value != "false" {
		return unique.invalid(errUnique)
	}
	return nil
}

// option is an option as a job spells it. The zero value is an absent one.
type option struct{ name, value string }

func optionIn(headers map[string]string, index int) option {
	for _, name := range [...]string{options[index].header, options[index].extension} {
		if value, ok := headers[name]; ok {
			return option{name, value}
		}
	}
	return option{}
}

func (o option) given() bool { return o.name != "" }

func (o option) invalid(cause error) error {
	return fmt.Errorf("%w: the option %s %w", ErrInvalid, o.name, cause)
}

// checkOptionNames refuses a misspelt option, and one whose two spellings have different values.
func checkOptionNames(headers map[string]string) error {
	for key, value := range headers {
		meant := resembledOption(key)
		if meant == "" {
			continue
		}
		if OptionOf(key) == "" {
			return option{name: key}.invalid(fmt.Errorf("is unknown; did you mean %s?", meant))
		}
		if other, ok := headers[meant]; ok && other != value {
			return option{name: key}.invalid(fmt.Errorf("contradicts %s", meant))
		}
	}
	return nil
}

// resembledOption returns the Header constant of the option that key spells or misspells, or "".
func resembledOption(key string) string {
	stem, ok := strings.CutPrefix(strings.TrimPrefix(key, HeaderCloudEvent), optionPrefix)
	if !ok || key == headerNoData {
		return ""
	}
	if header := OptionOf(key); header != "" {
		return header
	}
	stem = strings.TrimLeft(stem, "-_")
	for _, o := range &options {
		name := o.extension[len(HeaderCloudEvent+optionPrefix):]
		if withinEdits(stem, name, min(2, len(name)/2)) {
			return o.header
		}
	}
	return ""
}

// withinEdits reports whether at most edits insertions, deletions or replacements turn a into b.
func withinEdits(a, b string, edits int) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	if a == "" || b == "" {
		return len(a)+len(b) <= edits
	}
	return edits > 0 &&
		(withinEdits(a[1:], b, edits-1) || withinEdits(a, b[1:], edits-1) || withinEdits(a[1:], b[1:], edits-1))
}

var (
	errTime     = errors.New("must be an RFC 3339 time with a zone, such as 2026-01-31T12:00:00Z")
	errDelay    = errors.New("must be a number of seconds or a duration, such as 90, 90s or 2h")
	errExpiry   = errors.New("must be an RFC 3339 time after 1970, such as 2026-01-31T12:00:00Z, or a positive duration, such as 90 or 2h")
	errTooLate  = errors.New("must be at most 3650 days ahead")
	errPriority = errors.New("must be high, normal or low")
	errUnique   = errors.New("must be true, false, or name= and a name, such as name=article-7")
)

// rfc3339 captures the time up to its minutes, the seconds, nine digits of the fraction, the further
// digits and the zone.
var rfc3339 = regexp.MustCompile(
	`^(\d{4}-\d\d-\d\dT\d\d:\d\d:)(\d\d)(?:(\.\d{1,9})(\d*))?(Z|[+-](?:[01]\d|2[0-3]):[0-5]\d)$`)

// parseTime rounds up what package time would cut off or refuse: digits beyond nanoseconds, and a
// leap second.
func parseTime(text string, now time.Time) (time.Time, error) {
	parts := rfc3339.FindStringSubmatch(strings.ToUpper(text))
	if parts == nil {
		return time.Time{}, errTime
	}
	seconds, extra := parts[2], time.Duration(0)
	if seconds == "60" {
		seconds, extra = "59", time.Second
	}
	if strings.Trim(parts[4], "0") != "" {
		extra += time.Nanosecond
	}
	at, err := time.Parse(time.RFC3339Nano, parts[1]+seconds+parts[3]+parts[5])
	if err != nil {
		return time.Time{}, errTime
	}
	if at = at.Add(extra).UTC(); at.After(now.Add(maxAhead)) {
		return time.Time{}, errTooLate
	}
	return at, nil
}

func parseDelay(text string, now time.Time) (time.Time, error) {
	if text == "" || text[0] < '0' || text[0] > '9' {
		return time.Time{}, errDelay
	}
	if strings.Trim(text, "0123456789.") == "" {
		text += "s"
	}
	delay, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return time.Time{}, errDelay
	case delay > maxAhead:
		return time.Time{}, errTooLate
	}
	return now.Add(delay), nil
}

// parseExpiry refuses a zero duration, the zero time and the Unix epoch. Programs send them for
// "never", and the job would expire at once.
func parseExpiry(text string, now time.Time) (time.Time, error) {
	parse, earliest := parseDelay, now
	if strings.Contains(text, ":") {
		parse, earliest = parseTime, time.Date(1971, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	at, err := parse(text, now)
	if !errors.Is(err, errTooLate) && !at.After(earliest) {
		return time.Time{}, errExpiry
	}
	return at, err
}

func parsePriority(text string) (Priority, error) {
	for _, priority := range [...]Priority{PriorityNormal, PriorityHigh, PriorityLow} {
		if text == priority.String() {
			return priority, nil
		}
	}
	return PriorityNormal, errPriority
}
