package workpulling

import (
	"cmp"
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// inputField is a field of a task's input, under its JSON name.
type inputField struct {
	name    string
	typ     reflect.Type
	options []string // of its tag
}

// fieldsOf returns the fields of a struct and of those that it embeds. known is false for other types,
// and if more than plain tags decide which members the struct takes.
func fieldsOf(t reflect.Type, outer ...reflect.Type) (fields []inputField, known bool) {
	t = withoutPointer(t)
	if t.Kind() != reflect.Struct || decodesItself(t) || slices.Contains(outer, t) {
		return nil, false
	}
	var promoted []inputField
	for field := range t.Fields() {
		tag := field.Tag.Get("json")
		if !plainTag.MatchString(tag) {
			return nil, false
		}
		parts := strings.Split(tag, ",")
		embedsStruct := field.Anonymous && withoutPointer(field.Type).Kind() == reflect.Struct
		switch {
		case tag == "-", !field.IsExported() && !embedsStruct:
		case embedsStruct && parts[0] == "":
			inner, known := fieldsOf(field.Type, append(outer, t)...)
			if !known {
				return nil, false
			}
			promoted = append(promoted, inner...)
		default:
			fields = append(fields, inputField{cmp.Or(parts[0], field.Name), field.Type, parts[1:]})
		}
	}
	for _, field := range promoted {
		if !slices.ContainsFunc(fields, func(other inputField) bool { return other.name == field.name }) {
			fields = append(fields, field)
		}
	}
	return fields, true
}

var plainTag = regexp.MustCompile(`^[\pL\pN_ .$@-]*(,(omitempty|omitzero|string))*$`)

func decodesItself(t reflect.Type) bool {
	switch reflect.New(t).Interface().(type) {
	case json.Unmarshaler, jsonv2.UnmarshalerFrom, encoding.TextUnmarshaler:
		return true
	}
	return false
}

// parametersOf returns nil unless the input is a struct. No field is required, because a missing one is zero.
func parametersOf(input reflect.Type) *protocol.Parameters {
	fields, known := fieldsOf(input)
	if !known {
		return nil
	}
	parameters := &protocol.Parameters{AnyCase: true}
	for _, field := range fields {
		parameters.Optional = append(parameters.Optional, field.name)
	}
	return parameters
}

// convertCells returns the payload with each text, such as a CSV cell, in the JSON form of its field.
// advice says what would fit the first field whose text has no such form.
func convertCells(input reflect.Type, payload []byte) (converted []byte, advice string) {
	fields, _ := fieldsOf(input)
	var members map[string]json.RawMessage
	if len(fields) == 0 || json.Unmarshal(payload, &members) != nil {
		return payload, ""
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		i := slices.IndexFunc(fields, func(f inputField) bool { return f.name == name })
		if i < 0 {
			i = slices.IndexFunc(fields, func(f inputField) bool { return strings.EqualFold(f.name, name) })
		}
		var text *string
		if i < 0 || json.Unmarshal(members[name], &text) != nil || text == nil {
			continue
		}
		if value, expected := fields[i].read(*text); value != "" {
			members[name] = json.RawMessage(value)
		} else if expected != "" && advice == "" {
			advice = "; write " + fields[i].name + " as " + expected
		}
	}
	converted, _ = json.Marshal(members) // each member is valid JSON
	return converted, advice
}

var (
	// 1.000 is a thousand in many countries, so it is no whole number.
	wholeCell  = regexp.MustCompile(`^(-?(?:0|[1-9]\d*))(?:\.00?)?$`)
	numberCell = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$`)
	boolCell   = regexp.MustCompile(`^(true|false)$`)
	timeCells  = []string{time.RFC3339, "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly, "20060102"}
)

// read returns the JSON of a text, or else what the field expects. Both are empty if the text is left to the decoder.
func (f inputField) read(text string) (value, expected string) {
	t := withoutPointer(f.typ)
	zero := reflect.Zero(t)
	optional := f.typ != t || slices.Contains(f.options, "omitempty") || slices.Contains(f.options, "omitzero")
	switch {
	case text == "" && optional && json.Unmarshal([]byte(`""`), reflect.New(t).Interface()) != nil:
		return "null", ""
	case t == reflect.TypeFor[time.Time]():
		for _, layout := range timeCells {
			if at, err := time.Parse(layout, strings.Replace(text, " ", "T", 1)); err == nil {
				return `"` + at.Format(time.RFC3339Nano) + `"`, ""
			}
		}
		return "", "an ISO date, such as 2026-10-25 or 2026-10-25 14:30:00+02:00"
	case decodesItself(t), slices.Contains(f.options, "string"), t == reflect.TypeFor[time.Duration](): // a cell's 30 is hardly 30 ns
		return "", ""
	case zero.CanInt(), zero.CanUint():
		if parts := wholeCell.FindStringSubmatch(text); parts != nil {
			return parts[1], ""
		}
		return "", "a whole number, such as 3"
	case zero.CanFloat():
		return numberCell.FindString(text), "a number, such as 1.5"
	case t.Kind() == reflect.Bool:
		return boolCell.FindString(strings.ToLower(text)), "true or false"
	}
	return "", ""
}
