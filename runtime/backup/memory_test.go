package backup

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	inflatedBytes = 1 << 20
	// memoryCap bounds all that reading an inflated export allocates, and so its peak.
	memoryCap = 24 * inflatedBytes
)

// inflated inserts copies of a piece into one line of the golden file. Each has its number for "#".
func inflated(offset int, piece string) string {
	piece = strings.ReplaceAll(piece, "\n", " ")
	var copies strings.Builder
	for n := 0; piece != "" && copies.Len() < inflatedBytes; n++ {
		copies.WriteString(strings.Replace(piece, "#", strconv.Itoa(n), 1))
	}
	return metadataGolden[:offset] + copies.String() + metadataGolden[offset:]
}

func offsetAfter(text string) int { return strings.Index(metadataGolden, text) + len(text) }

func readUnderCap(t *testing.T, text string) error {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := readAll(text)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > memoryCap {
		t.Errorf("reading %d bytes allocated %d, the cap is %d", len(text), allocated, memoryCap)
	}
	return err
}

var longCollections = []struct{ after, piece, pointer string }{
	{`"requires":[`, `"",`, "/requires/"},
	{`"history":[`, `{},`, "/job/history/"},
	{`"headers":{`, `"#":"",`, "/job/headers/"},
	{`"metadata":[`, `{},`, "/metadata/"},
	{`"result":{`, `"unknown#":0,`, "/result/unknown"},
}

func TestLongListsAndMapsAreRefusedBeforeDecoding(t *testing.T) {
	for _, c := range longCollections {
		err := readUnderCap(t, gzipped(resealed(inflated(offsetAfter(c.after), c.piece))))
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), `JSON tokens at "`+c.pointer) {
			t.Errorf("%s: error %v", c.pointer, err)
		}
	}
}

func TestJobWithTheMostHeadersAndAttemptsIsRead(t *testing.T) {
	want := goldenContents()
	job := &want.Records[0]
	job.History = slices.Repeat(job.History, queue.MaxHistory)
	for len(job.Headers) < protocol.MaxHeaders {
		job.Headers[fmt.Sprint("h", len(job.Headers))] = strings.Repeat(",", 250)
	}
	text, writeErr := want.write(nil)
	got, err := readAll(text)
	if diff := cmp.Diff(want, got); errors.Join(writeErr, err) != nil || diff != "" {
		t.Errorf("errors %v, %v (-want +got):\n%s", writeErr, err, diff)
	}
}

// FuzzReadMemory repeats its input, because a fuzzer does not find a list of a megabyte by itself.
func FuzzReadMemory(f *testing.F) {
	for _, c := range longCollections {
		f.Add(uint16(offsetAfter(c.after)), c.piece)
	}
	f.Add(uint16(offsetAfter(`"job":{`)), `"nested":{`)
	for _, member := range []string{"payload", "storedAt", "priority", "outcome", "state", "id"} {
		f.Add(uint16(offsetAfter(`"`+member+`":"`)), "AAAA")
		f.Add(uint16(offsetAfter(`"`+member+`":"`)), "\x7f")
	}
	f.Fuzz(func(t *testing.T, offset uint16, piece string) {
		if err := readUnderCap(t, inflated(int(offset)%len(metadataGolden), piece)); err != nil && !errors.Is(err, ErrInvalid) {
			t.Errorf("error %v does not wrap ErrInvalid", err)
		}
	})
}
