package workpulling

import (
	"bytes"
	"context"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// The content types are those of the Python and TypeScript SDKs.
const (
	jsonType  = "application/json"
	textType  = "text/plain; charset=utf-8"
	bytesType = "application/octet-stream"
)

// losesAllFields reports whether T is a struct with data of which encoding/json would write nothing.
func losesAllFields[T any]() bool {
	t := withoutPointer(reflect.TypeFor[T]())
	switch reflect.New(t).Interface().(type) {
	case json.Marshaler, encoding.TextMarshaler:
		return false
	}
	return t.Kind() == reflect.Struct && t.Size() > 0 && !slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported)
}

// encodeInput is json.Marshal, but refuses a string that is not UTF-8, whose bytes that would replace.
func encodeInput(in any) ([]byte, error) {
	payload, err := jsonv2.Marshal(in, json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false))
	if err == nil {
		return payload, nil
	}
	if _, err := json.Marshal(in); err != nil {
		return nil, err
	}
	return nil, errors.New("a string is not valid UTF-8; use strings.ToValidUTF8, or a []byte")
}

var errRoundedInteger = errors.New("a field of type any would round an integer beyond 2^53; give it the type int64 or json.Number")

// refuseRounding checks the numbers that JSON stores in an interface, and so as a float64.
var refuseRounding = jsonv2.WithUnmarshalers(jsonv2.UnmarshalFromFunc(func(decoder *jsontext.Decoder, _ *any) error {
	if decoder.PeekKind() != '0' {
		return errors.ErrUnsupported // continues with the default
	}
	token, err := decoder.ReadToken()
	if err != nil {
		return err
	}
	digits := token.String()
	number, _ := strconv.ParseFloat(digits, 64)
	if !strings.ContainsAny(digits, ".eE") && strconv.FormatFloat(number, 'f', -1, 64) != digits {
		return errRoundedInteger
	}
	return nil
}))

// roundsInteger reports whether decoding the JSON into a T changes the digits of an integer.
func roundsInteger[T any](body []byte) bool {
	const longDigits = 16 // as in 2^53
	digits := 0
	for _, c := range body {
		if c < '0' || c > '9' {
			digits = 0
			continue
		}
		digits++
		if digits == longDigits {
			err := jsonv2.Unmarshal(body, new(T), json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false), refuseRounding)
			return errors.Is(err, errRoundedInteger)
		}
	}
	return false
}

func (t Task[In, Out]) decodeInput(ctx context.Context, payload []byte) (in In, err error) {
	payload = bytes.TrimPrefix(payload, []byte("\ufeff"))
	if len(payload) == 0 { // as from a schedule
		payload = []byte("{}")
	}
	if roundsInteger[In](payload) {
		return in, Reject(fmt.Errorf("the input of task %q does not fit %T: %w", t.name, in, errRoundedInteger))
	}
	in, err = unmarshalInput[In](payload)
	var advice string
	if err != nil {
		var converted []byte
		converted, advice = convertCells(reflect.TypeFor[In](), payload)
		in, err = unmarshalInput[In](converted)
	}
	if err == nil {
		return in, t.checkPer(payload, in)
	}
	// The error may quote the payload, so it stays out of the reason, which the producer logs.
	SetResult(ctx, textType, []byte(err.Error()))
	if strings.HasPrefix(err.Error(), "json: unknown field ") { // encoding/json has no type for it
		return in, awaitRollout(fmt.Sprintf("task %q of this worker lacks a field of the input", t.name))
	}
	return in, Reject(fmt.Errorf("the input of task %q does not fit %T%s", t.name, in, advice))
}

func unmarshalInput[In any](payload []byte) (in In, err error) {
	err = jsonv2.Unmarshal(payload, &in, json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true))
	return in, err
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
	err = errRoundedInteger
	if !roundsInteger[Out](body) {
		err = json.Unmarshal(body, &out)
	}
	if err != nil {
		return out, fmt.Errorf("%w: the job has succeeded, but its result does not fit %T: %w", ErrNoResult, out, err)
	}
	return out, nil
}
