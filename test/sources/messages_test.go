package sources

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/workpulling/workpulling"
)

// numbered returns messages whose bodies are their numbers. They take turns among keys, if any.
func numbered(from, to, keys int) (messages []outgoing) {
	for n := from; n < to; n++ {
		m := outgoing{ID: fmt.Sprint("id-", n), Body: []byte(strconv.Itoa(n))}
		if keys > 0 {
			m.Key = fmt.Sprint("key-", n%keys)
		}
		messages = append(messages, m)
	}
	return messages
}

// checkNumbered checks that the jobs of numbered(0, total, keys) were each stored once, and in order
// within their keys.
func checkNumbered(t *testing.T, jobs []workpulling.Delivery, total, keys int) {
	t.Helper()
	seen, last := map[int]string{}, map[int]int{}
	for _, job := range jobs {
		n, err := strconv.Atoi(string(job.Payload))
		must(t, err)
		if earlier, twice := seen[n]; twice {
			t.Fatalf("message %d was stored twice, as %s and %s", n, earlier, job.ID)
		}
		seen[n] = job.ID
		if keys == 0 {
			continue
		}
		if n < last[n%keys] {
			t.Fatalf("message %d was stored after message %d of its key", n, last[n%keys])
		}
		last[n%keys] = n
	}
	if len(seen) != total {
		t.Fatalf("%d of %d messages were stored", len(seen), total)
	}
}
