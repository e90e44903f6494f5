package cli

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFollowingSurvivesRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	first, err := os.Create(path)
	must(err)
	defer first.Close()
	log := &rotatingLog{path: path}
	defer func() { _ = log.file.Close() }()
	write := func(text string) { _, err := first.WriteString(text); must(err) }
	for i, step := range []struct {
		do   func()
		want string
	}{
		{func() { write("one\ntw") }, "one\n"},
		{func() { write("o\n"); must(os.Rename(path, path+".1")) }, "two\n"},
		{func() { write("three\n"); must(os.WriteFile(path, []byte("four\n"), 0o600)) }, "three\n"},
		{func() {}, "four\n"},
		{func() {}, ""},
	} {
		step.do()
		if got, err := log.read(); got != step.want || err != nil {
			t.Errorf("read %d: %q, %v, want %q", i, got, err, step.want)
		}
	}
}
