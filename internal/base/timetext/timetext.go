// Package timetext reads durations and times as people type them, and writes them for requests.
package timetext

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	errDuration = errors.New("write seconds, or a duration such as 90m or 1d12h")
	errTime     = errors.New("write a date such as 2026-01-31, or a time such as 2026-01-31T12:00:00Z")
	errAge      = errors.New("write a duration with a unit, such as 90m or 7d, a date such as 2026-01-31, or a time such as 2026-01-31T12:00:00Z")

	bareNumber = regexp.MustCompile(`^[-+]?[\d.]+$`)
	days       = regexp.MustCompile(`^(\d+(?:\.\d+)?)d(\d.*)?$`)
)

// Duration reads what time.ParseDuration does, days of 24 hours, and a bare number as seconds.
func Duration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text) // a value cut from an HTTP header ends with CR
	if bareNumber.MatchString(text) {
		text += "s"
	} else if parts := days.FindStringSubmatch(text); parts != nil {
		count, _ := strconv.ParseFloat(parts[1], 64) // an overflow fails below
		text = strconv.FormatFloat(24*count, 'f', 9, 64) + "h" + parts[2]
	}
	duration, err := time.ParseDuration(text)
	if err != nil {
		return 0, errDuration
	}
	return duration, nil
}

// Time reads an RFC 3339 time, which may have a space for the T. Without an offset it is in zone,
// and may end after the date or the minutes.
func Time(text string, zone *time.Location) (time.Time, error) {
	text = strings.Replace(strings.TrimSpace(text), " ", "T", 1)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if at, err := time.ParseInLocation(layout, text, zone); err == nil {
			return at, nil
		}
	}
	return time.Time{}, errTime
}

// Age reads a duration, or a time of which it returns the age. It refuses a bare number other than 0,
// because dropping what failed before "2026" must not mean 2026 seconds ago.
func Age(text string, now time.Time) (time.Duration, error) {
	if at, err := Time(text, now.Location()); err == nil {
		return now.Sub(at), nil
	}
	age, err := Duration(text)
	ambiguous := age != 0 && bareNumber.MatchString(strings.TrimSpace(text))
	if err != nil || age < 0 || ambiguous {
		return 0, errAge
	}
	return age, nil
}

// FormatTime writes RFC 3339 in UTC, or "" for the zero time.
func FormatTime(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return at.UTC().Format(time.RFC3339Nano)
}

// FormatDuration writes what time.ParseDuration reads, or "" for 0.
func FormatDuration(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}

// Milliseconds rounds up, so that a short wait does not become none.
func Milliseconds(d time.Duration) int64 {
	if d <= 0 {
		return 0
	}
	return int64((d-1)/time.Millisecond) + 1
}
