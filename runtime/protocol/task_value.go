package protocol

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// PerValue returns the form in which a member of a JSON object names its lock; see Task.Per. The
// producer cannot know how a worker converts the member, so values that may become equal share a form:
//   - Quotes, hyphens and the case of ASCII letters do not count.
//   - A number counts by its value, and a date or time by its second, in UTC unless it has an offset.
//   - A list counts without its order, because it may be a set.
//   - null, false, 0 and anything empty count as absent, because encoders omit them.
//
// Workers reject a value that converts to another form. The SDKs have the same function for that, and
// testdata/per_values.json keeps them all in step.
func PerValue(object []byte, member string) string {
	object = bytes.TrimPrefix(object, []byte("\ufeff"))
	d := jsontext.NewDecoder(bytes.NewBuffer(object), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if start, err := d.ReadToken(); err != nil || start.Kind() != '{' {
		return ""
	}
	form := ""
	for d.PeekKind() != '}' {
		name, err := d.ReadToken()
		switch {
		case err != nil:
		case name.String() == member:
			form, err = readForm(d)
		default:
			err = d.SkipValue()
		}
		if err != nil {
			return ""
		}
	}
	return form
}

func readForm(d *jsontext.Decoder) (string, error) {
	token, err := d.ReadToken()
	switch {
	case err != nil:
		return "", err
	case token.Kind() == '[':
		return readListForm(d)
	case token.Kind() == '{':
		return readObjectForm(d)
	}
	return scalarForm(token.String()), nil
}

func readListForm(d *jsontext.Decoder) (string, error) {
	var forms []string
	for d.PeekKind() != ']' {
		form, err := readForm(d)
		if err != nil {
			return "", err
		}
		forms = append(forms, form)
	}
	slices.Sort(forms)
	_, err := d.ReadToken()
	return digestOf(forms), err
}

func readObjectForm(d *jsontext.Decoder) (string, error) {
	members := map[string]string{}
	for d.PeekKind() != '}' {
		token, err := d.ReadToken()
		if err != nil {
			return "", err
		}
		name := token.String()
		if members[name], err = readForm(d); err != nil {
			return "", err
		}
	}
	var forms []string
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if members[name] != "" {
			forms = append(forms, name, members[name])
		}
	}
	_, err := d.ReadToken()
	return digestOf(forms), err
}

// digestOf has a fixed length, so that deep nesting costs no more than its bytes.
func digestOf(forms []string) string {
	if len(forms) == 0 {
		return ""
	}
	digest := sha256.New()
	for _, form := range forms {
		fmt.Fprintf(digest, "%d %s", len(form), form)
	}
	return string(digest.Sum(nil))
}

var (
	numberPattern = regexp.MustCompile(`^(-?(?:0|[1-9]\d*))(\.\d+)?(e[-+]?\d+)?$`)
	timePattern   = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:[t ](\d\d:\d\d:\d\d)(?:\.\d+)?(?:z|([-+]\d\d:\d\d))?)?$`)
)

// maxParsedScalar is the longest text that may be a number or a time.
const maxParsedScalar = 400

func scalarForm(text string) string {
	text = strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, text)
	if len(text) <= maxParsedScalar {
		text = timeForm(numberForm(text))
	}
	switch text = strings.ReplaceAll(text, "-", ""); text {
	case "null", "false", "0":
		return ""
	}
	return text
}

// numberForm keeps all digits of an integer, because ids can exceed what a float64 holds.
func numberForm(text string) string {
	parts := numberPattern.FindStringSubmatch(text)
	if parts == nil {
		return text
	}
	if whole, fraction, exponent := parts[1], parts[2], parts[3]; exponent == "" && strings.Trim(fraction, ".0") == "" {
		return whole
	}
	number, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return text
	}
	return strconv.FormatFloat(number, 'f', -1, 64)
}

func timeForm(text string) string {
	parts := timePattern.FindStringSubmatch(text)
	if parts == nil {
		return text
	}
	at, err := time.Parse(time.RFC3339, parts[1]+"T"+cmp.Or(parts[2], "00:00:00")+cmp.Or(parts[3], "Z"))
	if err != nil {
		return text
	}
	return strconv.FormatInt(at.Unix(), 10)
}
