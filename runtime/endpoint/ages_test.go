package endpoint

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestAgesKeepTheirPrecisionInBoundedMemory(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var a ages
	now := time.Unix(1e9, 0)
	stored := make([]time.Time, 50_000)
	for i := range stored {
		now = now.Add(time.Microsecond << random.IntN(30))
		stored[i] = now
		a.add(int64(i+1), now)
	}
	for i, at := range stored {
		want := now.Sub(at)
		if got := a.of(int64(i+1), now); got < want || got > want+want/agePrecision+time.Millisecond || len(a.samples) > maxAges {
			t.Fatalf("job %d has the age %v, want %v; there are %d samples", i+1, got, want, len(a.samples))
		}
	}
}
