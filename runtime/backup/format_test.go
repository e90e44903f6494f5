package backup

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/text/encoding/unicode"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// These files must be read by every later release. Never change them; add one for a new feature.
var (
	//go:embed testdata/v1.ndjson
	firstGolden string
	//go:embed testdata/v1-job-features.ndjson
	golden string
	//go:embed testdata/v1-metadata.ndjson
	metadataGolden string
)

type contents struct {
	Origin  Origin
	Cursor  int64
	Audit   []queue.AuditLine
	Records []queue.Record

	Metadata     []queue.Metadata
	Results      []queue.StoredResult
	Callbacks    []queue.Callback
	LastCallback int64
}

func firstGoldenContents() contents {
	stored := time.Date(2026, 1, 2, 3, 4, 5, 678, time.UTC)
	later := stored.Add(time.Hour)
	ref := func(id string, seq int64) queue.JobRef { return queue.JobRef{MessageID: id, StoreSeq: seq} }
	records := []queue.Record{
		{
			JobRef: ref("Zürich|1", 2), Status: queue.StatusStored, Accepted: true, Attempts: 2, Uncounted: 1, Reason: "503\n\"busy\"",
			Headers: map[string]string{"ce-id": "1", "content-type": "image/png"}, Payload: []byte("\x00\xff\r\n"),
		},
		{JobRef: ref("dead", 3), Status: queue.StatusDeadLettered, Accepted: true, Attempts: 5, Reason: "400", Since: later, Payload: []byte("hello")},
		{JobRef: ref("damaged", 4), Status: queue.StatusDeadLettered, Reason: "damaged", Since: later},
		{JobRef: ref("dropped", 5), Status: queue.StatusDropped, Accepted: true, Since: later},
		{JobRef: ref("orphan", 8), Status: queue.StatusConfirmed},
	}
	for i := range records {
		records[i].StoredAt, records[i].Digest = stored, queue.Digest{byte(records[i].StoreSeq)}
	}
	return contents{
		Origin: Origin{Flow: "orders", CreatedAt: later}, Cursor: 9, Records: records,
		Audit: []queue.AuditLine{{Number: 1, At: later, Action: queue.AuditDrop, JobRef: ref("dropped", 5), Text: "by alice: obsolete"}},
	}
}

func goldenContents() contents {
	c := firstGoldenContents()
	at, job := c.Origin.CreatedAt, &c.Records[0]
	job.Submitter, job.CancelRequested, job.Checkpoint = "shop/alice", true, []byte("frame 7")
	job.Schedule = protocol.Schedule{NotBefore: at, Expires: at.Add(time.Hour), Priority: protocol.PriorityLow, Key: "tenant"}
	job.History = []queue.Attempt{{
		Number: 2, StartedAt: at, Duration: time.Second, Worker: "pod", Outcome: protocol.Nacked, Reason: "503",
		Output: protocol.Output{ContentType: "text/plain", Body: []byte("bu"), Size: 4},
	}}
	c.Records[4].Status = queue.StatusCancelled
	c.Results = []queue.StoredResult{
		{
			Submitter: "shop/bob", StoredAt: at,
			MessageID: "done", StoreSeq: 6, ContentType: "image/png", Body: []byte{0, 255}, Size: 2,
		},
		{
			StoredAt:  at,
			MessageID: "large", StoreSeq: 1, Size: 1 << 30, Omitted: queue.OmittedTooLarge,
		},
	}
	c.LastCallback, c.Callbacks = 4, []queue.Callback{
		{Number: 3, JobRef: c.Records[1].JobRef, Status: queue.StatusDeadLettered, Attempts: 5, Reason: "400", Key: "tenant", At: at},
	}
	return c
}

func readAll(text string) (contents, error) {
	origin, s, err := Read(strings.NewReader(text))
	if err != nil {
		return contents{}, err
	}
	c := contents{Origin: origin, Cursor: s.Cursor, Audit: s.Audit, LastCallback: s.LastCallback}
	s.Records, s.Results, s.Callbacks = collect(s.Records, &c.Records), collect(s.Results, &c.Results), collect(s.Callbacks, &c.Callbacks)
	s.Metadata = collect(s.Metadata, &c.Metadata)
	err = Verify(s)
	return c, err
}

func collect[T any](values iter.Seq2[T, error], into *[]T) iter.Seq2[T, error] {
	return Observe(values, func(value *T) { *into = append(*into, *value) })
}

// all ends the values with failure, unless that is nil.
func all[T any](values []T, failure error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, value := range values {
			if !yield(value, nil) {
				return
			}
		}
		if failure != nil {
			yield(*new(T), failure)
		}
	}
}

func (c contents) snapshot(failure error) queue.Snapshot {
	return queue.Snapshot{
		Cursor: c.Cursor, Audit: c.Audit, LastCallback: c.LastCallback,
		Records: all(c.Records, nil), Metadata: all(c.Metadata, nil), Results: all(c.Results, nil), Callbacks: all(c.Callbacks, failure),
	}
}

func (c contents) write(failure error) (string, error) {
	var out strings.Builder
	err := Write(&out, c.Origin, c.snapshot(failure))
	return out.String(), err
}

// resealed gives an edited export the right checksum.
func resealed(text string) string {
	body, _, _ := strings.Cut(text, `{"end"`)
	return fmt.Sprintf("%s{\"end\":{\"sha256\":\"%x\"}}\n", body, sha256.Sum256([]byte(body)))
}

func edited(from, to string) string { return resealed(strings.Replace(golden, from, to, 1)) }

func gzipped(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write([]byte(text))
	_ = w.Close()
	return out.String()
}

func TestWriteProducesTheGoldenFile(t *testing.T) {
	got, err := goldenContents().write(nil)
	if diff := cmp.Diff(golden, got); err != nil || diff != "" {
		t.Errorf("error %v (-want +got):\n%s", err, diff)
	}
}

func TestReadAcceptsAnExportWithoutJobFeatures(t *testing.T) {
	got, err := readAll(firstGolden)
	if diff := cmp.Diff(firstGoldenContents(), got); err != nil || diff != "" {
		t.Errorf("error %v (-want +got):\n%s", err, diff)
	}
}

func TestAHeldStepIsExportedWithTheDelayOfEarlierReleases(t *testing.T) {
	c := firstGoldenContents()
	step := &c.Records[0]
	step.MessageID = protocol.FinalStepPrefix + "ann|may"
	step.Schedule = protocol.Schedule{Held: true, Key: "acme", KeyInherited: true}
	text, err := c.write(nil)
	if want := `"notBefore":"2035-12-31T03:04:05.000000678Z"`; err != nil || !strings.Contains(text, want) {
		t.Fatalf("the export lacks %s: %v\n%s", want, err, text)
	}
	read, err := readAll(text)
	if err != nil {
		t.Fatal(err)
	}
	if got := protocol.DelayAsHold(read.Records[0].Schedule, step.MessageID, step.StoredAt); got != step.Schedule {
		t.Errorf("an import gives %+v, want %+v", got, step.Schedule)
	}
}

func TestCountsIncludeResultsAndCallbacks(t *testing.T) {
	var got Counts
	c := goldenContents()
	c.Results[1].Omitted = queue.OmittedDamaged
	want := Counts{Pending: 1, DeadLetters: 2, RememberedIDs: 2, Damaged: 1, Results: 2, DamagedResults: 1, Callbacks: 1}
	if err := Verify(got.Track(c.snapshot(nil))); err != nil || got != want {
		t.Errorf("error %v, counts %s, want %s", err, got, want)
	}
}

func TestReadAcceptsTheGoldenFile(t *testing.T) {
	crlf := strings.ReplaceAll(golden, "\n", "\r\n")
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	for name, text := range map[string]string{
		"as written":        golden,
		"gzip":              gzipped(golden),
		"BOM and CRLF":      "\ufeff" + crlf,
		"UTF-16":            utf16,
		"no final newline":  strings.TrimSpace(golden),
		"blank lines":       strings.ReplaceAll(golden, "\n", " \n\n"),
		"an unknown member": edited(`"attempts":2`, `"note":{"a":[1]},"attempts":2`),
	} {
		got, err := readAll(text)
		if diff := cmp.Diff(goldenContents(), got); err != nil || diff != "" {
			t.Errorf("%s: error %v (-want +got):\n%s", name, err, diff)
		}
	}
}

func TestReadNamesTheCauseOfARefusal(t *testing.T) {
	failed, _ := goldenContents().write(errors.New("disk on fire"))
	for want, text := range map[string]string{
		`"a" is out of order or has no value`:   resealed(strings.Replace(metadataGolden, "j/dead", "a", 1)),
		`"j/dead" is out of order or has no`:    resealed(strings.Replace(metadataGolden, "AP8=", "", 1)),
		"a metadata key must have":              resealed(strings.Replace(metadataGolden, "j/dead", "", 1)),
		"line 10: out of order":                 edited(`{"callback"`, `{"metadata":[{"key":"a","value":"AP8="}],"other"`),
		"the cursor 0 has no metadata":          resealed(`{"format":"workpulling-queue-export","version":1}` + "\n" + `{"metadata":[{}]}` + "\n"),
		"it is empty":                           "",
		"line 1: not a queue export":            "kind: WorkPullingFlow",
		"version 2 needs a newer release":       edited(`"version":1`, `"version":2`),
		`"priority" need a newer release`:       edited(`"requires":[`, `"requires":["priority",`),
		"line 11: cut off in the middle":        golden[:len(golden)-10],
		"line 11: cut off before the checksum":  golden[:strings.LastIndex(golden, "{\"end")],
		"cannot be read to its end":             gzipped(golden)[:300],
		"checksum does not match":               strings.Replace(golden, "aGVsbG8=", "aGFsbG8=", 1),
		"line 12: unexpected data":              golden + golden,
		"line 4: invalid: sequence 2 must be":   edited(`"sequence":3`, `"sequence":2`),
		"at most the cursor 7":                  edited(`"cursor":9`, `"cursor":7`),
		`unknown state "paused"`:                edited(`"stored"`, `"paused"`),
		"the payload is empty":                  edited(`"payload"`, `"other"`),
		`"/job/payload" has a wrong value`:      edited("aGVsbG8=", "!"),
		"since is missing or out of range":      edited(`"storedAt":"2026`, `"storedAt":"9026`),
		"exactly one of audit, job, result":     edited(`{"job"`, `{"other"`),
		"line 9: out of order":                  edited(`{"result":{"sequence":1`, `{"job":{"sequence":9`),
		`"/job/priority" has a wrong value`:     edited(`"low"`, `"urgent"`),
		"must be above 0 and at most 2":         edited(`"lastCallback":4`, `"lastCallback":2`),
		"below that of its body":                edited(`"size":2`, `"size":1`),
		"longer than the limit":                 strings.Repeat("x", maxLineBytes+1),
		`the export failed here: "disk on fire`: failed,
	} {
		want = strings.Replace(want, "invalid", protocol.ErrInvalid.Error(), 1)
		if _, err := readAll(text); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestEveryCutAndDamagedByteIsRefused(t *testing.T) {
	testkit.Long(t)
	for i := range len(metadataGolden) - 1 {
		flipped := []byte(metadataGolden)
		flipped[i] ^= 1 << (i % 8)
		for _, text := range []string{metadataGolden[:i], string(flipped)} {
			if _, err := readAll(text); !errors.Is(err, ErrInvalid) {
				t.Fatalf("byte %d: error %v for\n%s", i, err, text)
			}
		}
	}
}

func TestLargestJobFitsInALine(t *testing.T) {
	c := goldenContents()
	c.Records[0].Payload = make([]byte, protocol.MaxPayloadBytes)
	c.Records[0].Headers = map[string]string{"a": strings.Repeat("\t", protocol.MaxHeaderBytes-1)}
	c.Records[0].Reason = strings.Repeat("\x01", protocol.MaxReasonBytes)
	c.Records[0].Checkpoint = make([]byte, protocol.MaxCheckpointBytes)
	c.Records[0].History[0].Reason = c.Records[0].Reason
	c.Records[0].History[0].Output.Body = make([]byte, protocol.MaxFailureOutputBytes)
	c.Records[0].History = slices.Repeat(c.Records[0].History, queue.MaxHistory)
	text, err := c.write(nil)
	got, readErr := readAll(text)
	if err != nil || readErr != nil || !cmp.Equal(c, got, cmp.Comparer(bytes.Equal)) {
		t.Errorf("the job did not survive: %v, %v", err, readErr)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(golden)
	f.Add(firstGolden)
	f.Add(metadataGolden)
	f.Add(gzipped(golden))
	f.Fuzz(func(t *testing.T, input string) {
		for _, text := range []string{input, resealed(input)} {
			want, err := readAll(text)
			if errors.Is(err, ErrInvalid) {
				continue
			}
			again, writeErr := want.write(nil)
			got, readErr := readAll(again)
			if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); errors.Join(err, writeErr, readErr) != nil || diff != "" {
				t.Errorf("errors %v, %v, %v (-want +got):\n%s", err, writeErr, readErr, diff)
			}
		}
	})
}
