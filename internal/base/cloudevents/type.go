package cloudevents

import (
	"cmp"
	"strings"
)

// DefaultType is the type of a job that was submitted without one.
const DefaultType = "dev.workpulling.job"

// TypeHeader holds the type among a job's headers.
const TypeHeader = "ce-type"

// TypeOf returns the type in a job's headers, or "" if it has none of its own.
func TypeOf(headers map[string]string) string {
	if name := headers[TypeHeader]; name != DefaultType {
		return name
	}
	return ""
}

// Selects reports whether a filter matches a result of TypeOf. An empty filter matches all.
func Selects(filter, jobType string) bool {
	return filter == "" || filter == cmp.Or(jobType, DefaultType)
}

// maxTypeBytes is protocol.MaxKeyBytes.
const maxTypeBytes = 256

// Clip shortens a type for keeping it, or for using it as a key.
func Clip(name string) string {
	if len(name) <= maxTypeBytes {
		return name
	}
	return strings.Clone(strings.ToValidUTF8(name[:maxTypeBytes], ""))
}
