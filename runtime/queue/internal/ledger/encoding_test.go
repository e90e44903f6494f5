package ledger

import (
	"encoding/hex"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// encoding is one stored form, with an example that sets every field.
type encoding[T any] struct {
	example T
	stored  string
	encode  func([]byte, T) []byte
	decode  func([]byte) (T, error)
}

var (
	moment = time.Unix(1_700_000_000, 5).UTC()
	job    = queue.JobRef{MessageID: "id", StoreSeq: 300}
	output = protocol.Output{ContentType: "a/b", Body: []byte("xy"), Size: 200}
)

// Queues in the field hold these bytes. A difference is a new format, not a reason to edit them.
var encodings = map[string]interface {
	seed() []byte
	checkExample(t *testing.T)
	checkInput(t *testing.T, input []byte)
}{
	"details": encoding[*Details]{
		&Details{
			Schedule:  protocol.Schedule{NotBefore: moment, Expires: moment.Add(1), Priority: protocol.PriorityLow, Key: "k"},
			Submitter: "ann", CancelRequested: true,
		},
		"016b03616e6e1e17979cfe362a000517979cfe362a0006", AppendDetails, DecodeDetails,
	},
	"history": encoding[[]queue.Attempt]{
		[]queue.Attempt{{Number: 3, StartedAt: moment, Duration: 129, Worker: "w", Outcome: protocol.Nacked, Reason: "r", Output: output}, {}},
		"0317979cfe362a00058101020177017203612f62c801027879" + "00800000000000000000000000000000", AppendHistory, DecodeHistory,
	},
	"details of format 7": encoding[*Details]{
		&Details{Schedule: protocol.Schedule{Held: true}, Deaths: 300, Started: true, EraseAtEnd: true, NameHasKey: true},
		"0000002fac02", AppendDetails, DecodeDetails,
	},
	"details with a type": encoding[*Details]{&Details{Type: "t"}, "0000800174", AppendDetails, DecodeDetails},
	"history with a log": encoding[[]queue.Attempt]{
		[]queue.Attempt{{Number: 3, Log: history.Part{Data: []byte("l"), Size: 9}, Input: history.Part{Size: 5, Loss: history.TooLarge}}},
		"8380808008800000000000000000000000000000" + "0900016c050200", AppendHistory, DecodeHistory,
	},
	"outcome": encoding[*Outcome]{
		&Outcome{
			Last: queue.Attempt{Number: 1, StartedAt: moment, Worker: "w"}, InHistory: true, Forgotten: true,
			Result: queue.StoredResult{Output: output, Omitted: "o", Submitter: "ann", StoredAt: moment}, BodyBytes: 2,
		},
		"07" + "0117979cfe362a00050000017700000000" + "0200" + "17979cfe362a000503616e6e016f03612f62c801027879", AppendOutcome, DecodeOutcome,
	},
	"callback with a type": encoding[queue.Callback]{
		queue.Callback{Number: 7, JobRef: job, Type: "t", At: moment}, "07026964ac0217979cfe362a0005000000000174",
		func(b []byte, c queue.Callback) []byte { return AppendCallback(b, &c) }, DecodeCallback,
	},
	"result": encoding[queue.StoredResult]{
		queue.StoredResult{JobRef: job, Output: output, Omitted: "o", Submitter: "ann", StoredAt: moment},
		"026964ac0217979cfe362a000503616e6e016f03612f62c801027879",
		func(b []byte, r queue.StoredResult) []byte { return AppendResult(b, &r) }, DecodeResult,
	},
	"callback": encoding[queue.Callback]{
		queue.Callback{Number: 7, JobRef: job, Status: "s", Attempts: 2, Reason: "r", Key: "k", At: moment},
		"07026964ac0217979cfe362a00050173020172016b",
		func(b []byte, c queue.Callback) []byte { return AppendCallback(b, &c) }, DecodeCallback,
	},
}

func (e encoding[T]) seed() []byte { return e.encode(nil, e.example) }

func (e encoding[T]) checkExample(t *testing.T) {
	stored := e.seed()
	if got := hex.EncodeToString(stored); got != e.stored {
		t.Errorf("stored as %s", got)
	}
	for _, malformed := range [][]byte{stored[:len(stored)-1], append(e.seed(), 0)} {
		if _, err := e.decode(malformed); !errors.Is(err, queue.ErrConflict) {
			t.Errorf("decoding %x: error %v", malformed, err)
		}
	}
	got, err := e.decode(stored)
	clear(stored)
	if diff := cmp.Diff(e.example, got); diff != "" || err != nil {
		t.Errorf("error %v, (-want +got)\n%s", err, diff)
	}
}

func (e encoding[T]) checkInput(t *testing.T, input []byte) {
	value, err := e.decode(input)
	if errors.Is(err, queue.ErrConflict) {
		return
	}
	again, errAgain := e.decode(e.encode(nil, value))
	if err := errors.Join(err, errAgain); err != nil || !cmp.Equal(value, again) {
		t.Errorf("%+v became %+v, error %v", value, again, err)
	}
}

func TestStoredBytesStay(t *testing.T) {
	for name, e := range encodings {
		t.Run(name, e.checkExample)
	}
}

// FuzzDecode reads any bytes in each form: they are a conflict, or a value that can be stored again.
func FuzzDecode(f *testing.F) {
	for _, e := range encodings {
		f.Add(e.seed())
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		for _, e := range encodings {
			e.checkInput(t, input)
		}
	})
}
