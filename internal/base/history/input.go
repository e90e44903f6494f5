package history

import (
	"bytes"
	"maps"
	"slices"
)

// InputOf copies a valid job: a line for each header, an empty line and the payload. Of a job above
// MaxInputBytes it keeps only the size.
func InputOf(headers map[string]string, payload []byte) Part {
	size := len("\n") + len(payload)
	for key, value := range headers {
		size += len(key) + len(value) + len(":\n")
	}
	if size > MaxInputBytes {
		return Part{Size: int64(size)}
	}
	data := make([]byte, 0, size)
	for _, key := range slices.Sorted(maps.Keys(headers)) {
		data = append(append(data, key...), ':')
		data = append(append(data, headers[key]...), '\n')
	}
	return Part{Data: append(append(data, '\n'), payload...), Size: int64(size)}
}

// Job is the inverse of InputOf.
func (p Part) Job() (headers map[string]string, payload []byte) {
	headers = map[string]string{}
	line, rest, _ := bytes.Cut(p.Data, []byte("\n"))
	for len(line) > 0 {
		key, value, _ := bytes.Cut(line, []byte(":"))
		headers[string(key)] = string(value)
		line, rest, _ = bytes.Cut(rest, []byte("\n"))
	}
	return headers, rest
}

// Payload returns what Job does, without the cost of the headers.
func (p Part) Payload() []byte {
	line, rest, _ := bytes.Cut(p.Data, []byte("\n"))
	for len(line) > 0 {
		line, rest, _ = bytes.Cut(rest, []byte("\n"))
	}
	return rest
}
