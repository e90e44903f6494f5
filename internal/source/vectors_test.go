package source

import (
	"encoding/json"
	"os"
	"testing"
)

// The SDKs of 0.7 computed these ids themselves, and their apps may have stored them.
func TestJobIDsOfOutboxRowsNeverChange(t *testing.T) {
	var rows []struct {
		Flow, UUID, Key, ContentType, Payload, JobID string
		Attributes                                   map[string]string
	}
	file, err := os.ReadFile("testdata/job-ids.json")
	if err == nil {
		err = json.Unmarshal(file, &rows)
	}
	if err != nil || len(rows) == 0 {
		t.Fatalf("read %d rows: %v", len(rows), err)
	}
	for _, row := range rows {
		message := Message{ID: row.UUID, Key: row.Key, ContentType: row.ContentType, Attributes: row.Attributes, Body: []byte(row.Payload)}
		if got := idOf(row.Flow, message); got != row.JobID {
			t.Errorf("got %s, want %s", got, row.JobID)
		}
	}
}
