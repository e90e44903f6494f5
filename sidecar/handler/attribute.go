package handler

import "github.com/workpulling/workpulling/internal/base/cloudevents"

// Attribute percent-encodes the value of a CloudEvents attribute for an HTTP header, as section
// 3.1.3.2 of the HTTP binding of CloudEvents 1.0 says.
func Attribute(value string) string { return cloudevents.EncodeAttribute(value) }
