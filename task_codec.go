package workpulling

import (
	"bytes"
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	jsonv2 "github.com/go-json-experiment/json"
	jsonv1 "github.com/go-json-experiment/json/v1"
)

// The content types are those of the Python and TypeScript SDKs.
const (
	jsonType  = "application/json"
	textType  = "text/plain; charset=utf-8"
	bytesType = "application/octet-stream"
)

// likeEncodingJSON makes the faster decoder read values as encoding/json does.
var likeEncodingJSON = jsonv2.JoinOptions(jsonv1.DefaultOptionsV1(), jsonv1.ReportErrorsWithLegacySemantics(false), jsonv2.RejectUnknownMembers(true))

// losesAllFields reports whether T is a struct with data of which encoding/json would write nothing.
func losesAllFields[T any]() bool {
	t := reflect.TypeFor[T]()
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch reflect.New(t).Interface().(type) {
	case json.Marshaler, encoding.TextMarshaler:
		return false
	}
	return t.Kind() == reflect.Struct && t.Size() > 0 && !slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported)
}

func (t Task[In, Out]) decodeInput(ctx context.Context, payload []byte) (in In, err error) {
	payload = bytes.TrimPrefix(payload, []byte("\ufeff"))
	if len(payload) == 0 { // as from a schedule
		payload = []byte("{}")
	}
	if jsonv2.Unmarshal(payload, &in, likeEncodingJSON) == nil {
		return in, nil
	}
	// Only encoding/json refuses an input, because only it knows types such as json.Number.
	in = *new(In)
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.DisallowUnknownFields()
	if err = decoder.Decode(&in); err == nil {
		if len(bytes.TrimSpace(payload[decoder.InputOffset():])) == 0 {
			return in, nil
		}
		err = errors.New("text follows the JSON value")
	}
	// The error may quote the payload, so it stays out of the reason, which the producer logs.
	SetResult(ctx, textType, []byte(err.Error()))
	if strings.HasPrefix(err.Error(), "json: unknown field ") { // encoding/json has no type for it
		return in, awaitRollout(fmt.Sprintf("task %q of this worker lacks a field of the input", t.name))
	}
	return in, Reject(fmt.Errorf("the input of task %q does not fit %T", t.name, in))
}

func setTaskResult[Out any](ctx context.Context, out Out) error {
	switch value := any(out).(type) {
	case struct{}:
		return nil
	case []byte:
		SetResult(ctx, bytesType, value)
		return nil
	case string:
		if value != "" { // an empty body means no value
			SetResult(ctx, textType, []byte(value))
			return nil
		}
	}
	body, err := json.Marshal(out)
	if err != nil { // a retry would repeat the task's effect, and fail again
		return Reject(fmt.Errorf("the task has run, but JSON cannot hold its result: %w", err))
	}
	if string(body) != "null" {
		SetResult(ctx, jsonType, body)
	}
	return nil
}

func decodeResult[Out any](output Output) (out Out, err error) {
	body := output.Body
	if raw, ok := any(body).(Out); ok && output.ContentType == bytesType {
		return raw, nil
	}
	if len(body) == 0 {
		return out, nil
	}
	if strings.HasPrefix(output.ContentType, "text/") {
		body, _ = json.Marshal(string(body)) // Python also sends a time or an enum as text
	}
	if err := json.Unmarshal(body, &out); err != nil {
		return out, fmt.Errorf("%w: the job has succeeded, but its result does not fit %T: %w", ErrNoResult, out, err)
	}
	return out, nil
}
