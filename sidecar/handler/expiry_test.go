package handler

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestExpiryCanBePassedOnToAnotherFlow(t *testing.T) {
	d := &protocol.Delivery{Expires: time.Date(2030, 1, 2, 3, 4, 5, 6, time.UTC)}
	told := map[string]string{}
	for _, header := range forwardedHeaders(map[string]string{attributeExpires: "10m"}, expiryOf(d)) {
		told[header.GetKey()] = header.GetValue()
	}
	schedule, err := protocol.ParseSchedule(told, d.Expires.Add(-time.Minute))
	if err != nil || told[protocol.HeaderExpires] == "" || !schedule.Expires.Equal(d.Expires) {
		t.Errorf("the headers %v mean %v, error %v", told, schedule, err)
	}
}
