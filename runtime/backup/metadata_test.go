package backup

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/queue"
)

func metadataContents() contents {
	c := goldenContents()
	c.Metadata = []queue.Metadata{{Key: "b/März", Value: []byte("{}")}, {Key: "j/dead", Value: []byte{0, 255}}}
	return c
}

func TestMetadataGoldenFileIsWrittenAndRead(t *testing.T) {
	text, writeErr := metadataContents().write(nil)
	got, err := readAll(metadataGolden)
	if diff := cmp.Diff(metadataGolden, text) + cmp.Diff(metadataContents(), got); errors.Join(writeErr, err) != nil || diff != "" {
		t.Errorf("errors %v, %v (-want +got):\n%s", writeErr, err, diff)
	}
}

func TestMetadataIsSplitIntoLines(t *testing.T) {
	for name, tc := range map[string]struct{ entries, keyBytes, valueBytes, lines int }{
		"one full line":  {metadataLineEntries, 0, 1, 1},
		"small entries":  {2*metadataLineEntries + 1, 0, 1, 3},
		"escaped keys":   {metadataLineEntries, queue.MaxMetadataKeyBytes - 4, 1, 1},
		"largest values": {17, 0, queue.MaxMetadataValueBytes, 2},
	} {
		t.Run(name, func(t *testing.T) {
			want := firstGoldenContents() // the metadata is last, and so verifies the checksum
			for i := range tc.entries {
				key := fmt.Sprintf("%04d%s", i, strings.Repeat("\x01", tc.keyBytes))
				want.Metadata = append(want.Metadata, queue.Metadata{Key: key, Value: bytes.Repeat([]byte{byte(i)}, tc.valueBytes)})
			}
			text, writeErr := want.write(nil)
			got, err := readAll(text)
			if errors.Join(writeErr, err) != nil || !cmp.Equal(want, got, cmp.Comparer(bytes.Equal)) {
				t.Errorf("the metadata did not survive: %v, %v", writeErr, err)
			}
			// Without the member that it does not know, a reader sees what release f4f183ce sees.
			released, err := readAll(resealed(strings.ReplaceAll(text, `"metadata":`, `"unknown":`)))
			ids := map[string]bool{}
			for _, result := range released.Results {
				ids[result.MessageID] = true
			}
			if err != nil || len(ids) != tc.lines {
				t.Errorf("error %v, %d distinct placeholders, want %d", err, len(ids), tc.lines)
			}
		})
	}
}

func TestCallerThatIgnoresMetadataGetsTheRest(t *testing.T) {
	_, s, err := Read(strings.NewReader(metadataGolden))
	var got []queue.StoredResult
	s.Metadata, s.Results = nil, collect(s.Results, &got)
	err = errors.Join(err, Verify(s))
	if diff := cmp.Diff(goldenContents().Results, got); err != nil || diff != "" {
		t.Errorf("error %v (-want +got):\n%s", err, diff)
	}
}

func TestExportWithoutJobsLeavesMetadataOut(t *testing.T) {
	text, writeErr := contents{Metadata: metadataContents().Metadata}.write(nil)
	got, err := readAll(text)
	if diff := cmp.Diff(contents{}, got); errors.Join(writeErr, err) != nil || diff != "" {
		t.Errorf("errors %v, %v (-want +got):\n%s", writeErr, err, diff)
	}
}
