package position

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/workpulling/workpulling/internal/base/atomicfile"
)

const (
	// FileName is the name of the file that holds a Record.
	FileName = "position.json"
	// latestName is the file beside it that holds a progress. It has no extension, because tools such
	// as nodemon restart a web server whenever a JSON file changes.
	latestName = "position-latest"
)

// progress is a newer record than From, which was in FileName at the time. If that file has changed
// since, the progress is out of date.
type progress struct {
	From Record `json:"from"`
	To   Record `json:"to"`
}

// files are where a Record is kept.
type files struct {
	path    string
	watched bool   // latestName takes the changes of the position
	base    Record // in the file at path
}

func (f *files) latestPath() string { return filepath.Join(filepath.Dir(f.path), latestName) }

// read returns the newer record of the two files.
func (f *files) read() (Record, error) {
	err := readJSON(f.path, &f.base)
	var latest progress
	if f.path == "" || readJSON(f.latestPath(), &latest) != nil {
		return f.base, err
	}
	if outOfDate := err == nil && latest.From != f.base; outOfDate {
		return f.base, nil
	}
	return latest.To, nil
}

func (f *files) write(record Record) error {
	if f.watched && record.RecoverNonce == f.base.RecoverNonce {
		return writeJSON(f.latestPath(), progress{From: f.base, To: record})
	}
	if err := writeJSON(f.path, record); err != nil {
		return err
	}
	f.base = record
	if !f.watched {
		return nil
	}
	return os.RemoveAll(f.latestPath())
}

// AcceptNext makes the next Guard of the file accept and record a loss, as a new nonce would.
func AcceptNext(path string) error {
	f := files{path: path, watched: true}
	record, err := f.read()
	if err != nil {
		return errors.Join(os.RemoveAll(path), os.RemoveAll(f.latestPath()))
	}
	record.RecoverNonce = noNonce
	return f.write(record)
}

func readJSON[T Record | progress](path string, value *T) error {
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, value)
}

func writeJSON[T Record | progress](path string, value T) error {
	raw, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append(raw, '\n'), 0o600)
}
