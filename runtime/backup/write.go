package backup

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Write writes a snapshot as an export. After an error the output lacks its checksum, so that
// Read refuses it.
func Write(w io.Writer, origin Origin, s queue.Snapshot) error {
	out, sum := bufio.NewWriterSize(w, bufferBytes), sha256.New()
	encoder := jsontext.NewEncoder(io.MultiWriter(out, sum), json.Deterministic(true))
	origin.CreatedAt = origin.CreatedAt.UTC()
	if err := json.MarshalEncode(encoder, &header{
		Format: formatName, Version: formatVersion, Requires: []string{featureJobs}, Origin: origin, Cursor: s.Cursor, LastCallback: s.LastCallback,
	}); err != nil {
		return err
	}
	for _, a := range s.Audit {
		audit := auditLine{Number: a.Number, At: a.At.UTC(), Action: a.Action, Sequence: a.StoreSeq, ID: a.MessageID, Text: a.Text}
		if err := json.MarshalEncode(encoder, &line{Audit: &audit}); err != nil {
			return err
		}
	}
	if err := writeValues(encoder, s); err != nil {
		return errors.Join(err, json.MarshalEncode(encoder, &line{Error: strings.ToValidUTF8(err.Error(), "")}), out.Flush())
	}
	if err := json.MarshalEncode(encoder, &line{End: &endLine{SHA256: hex.EncodeToString(sum.Sum(nil))}}); err != nil {
		return err
	}
	return out.Flush()
}

// writeValues writes the jobs, metadata, results and callbacks. It validates them, because a backup
// that cannot be restored has to fail now, not on the day it is needed.
func writeValues(encoder *jsontext.Encoder, s queue.Snapshot) error {
	var lastJob, lastCallback int64
	if err := each(s.Records, func(r *queue.Record) error {
		if err := r.Validate(lastJob, s.Cursor); err != nil {
			return fmt.Errorf("job %d: %w", r.StoreSeq, err)
		}
		lastJob = r.StoreSeq
		return json.MarshalEncode(encoder, &line{Job: newJobLine(r)})
	}); err != nil {
		return err
	}
	if err := writeMetadata(encoder, s); err != nil {
		return err
	}
	if err := each(s.Results, func(r *queue.StoredResult) error {
		if err := r.Validate(s.Cursor); err != nil {
			return fmt.Errorf("the result of job %d: %w", r.StoreSeq, err)
		}
		return json.MarshalEncode(encoder, &line{Result: newResultLine(r)})
	}); err != nil {
		return err
	}
	return each(s.Callbacks, func(c *queue.Callback) error {
		if err := c.Validate(lastCallback, s.LastCallback, s.Cursor); err != nil {
			return fmt.Errorf("the callback of job %d: %w", c.StoreSeq, err)
		}
		lastCallback = c.Number
		return json.MarshalEncode(encoder, &line{Callback: newCallbackLine(c)})
	})
}
