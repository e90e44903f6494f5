package protocol

import "testing"

// Queues hold these values, so a change would part stored jobs from their names and failure jobs.
func TestStoredNamesAndIDsStay(t *testing.T) {
	got := [...]any{FailureJobID(300, 2), NameInKey(7, ""), NameInKey(7, "acme"), PrivateName(7)}
	if want := [...]any{"||failure|300.2", KeyHash(7), KeyHash(658876507819090455), KeyHash(11811690271803249212)}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func FuzzFailedSequence(f *testing.F) {
	for _, id := range []string{"||failure|300.2", "||failure|300", "||failure|-1.1", "300.2"} {
		f.Add(id, int64(300), 2)
	}
	f.Fuzz(func(t *testing.T, id string, seq int64, death int) {
		if got := FailedSequence(id); got < 0 || got > 0 && !IsFailureJob(id) {
			t.Errorf("%q has the sequence %d", id, got)
		}
		if got := FailedSequence(FailureJobID(seq, death)); got != max(seq, 0) {
			t.Errorf("the sequence %d is read as %d", seq, got)
		}
	})
}
