package summaries

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

var stored = queue.Metadata{
	Key:   "f/000000000000002a",
	Value: []byte(`{"id":"a","t":"send","w":"shop-0","at":1,"s":2,"e":3,"k":"acme","p":1,"a":4,"b":5}`),
}

func TestTheStoredFormStays(t *testing.T) {
	s := Summary{
		Seq: 42, ID: "a", Type: "send", Worker: "shop-0", StoredAt: 1, StartedAt: 2, EndedAt: 3,
		Key: "acme", Priority: protocol.PriorityHigh, Attempts: 4, PayloadBytes: 5,
	}
	if diff := cmp.Diff(stored, s.encode()) + cmp.Diff(s, decode(stored)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(stored.Value)
	f.Add(stored.Value[:20])
	f.Fuzz(func(t *testing.T, value []byte) {
		s := decode(queue.Metadata{Key: stored.Key, Value: value})
		if again := decode(s.encode()); again != s || s.Seq != 42 {
			t.Errorf("%+v reads back as %+v", s, again)
		}
	})
}
