package trial

import "testing"

func TestLoadIsBoundedByBytes(t *testing.T) {
	for size, want := range map[int][2]int{256: {1000, 10_000}, 4 << 10: {1000, 10_000}, 100 << 10: {40, 2621}, 8 << 20: {1, 32}} {
		s := Stage{PayloadBytes: size}
		if got := [2]int{s.batch(Pace{Batch: 1000}), int(s.backlog())}; got != want {
			t.Errorf("with %d bytes, the batch and the backlog are %v, want %v", size, got, want)
		}
	}
}
