//go:build unix

package standalone

import (
	"os"
	"strings"
	"testing"
)

func TestOutputLogOutlastsRunsAndRotates(t *testing.T) {
	dir := t.TempDir()
	older, current := OutputLogs(dir)
	half := strings.Repeat("x", maxOutputLog/2)
	for i, run := range []struct{ writes, older, current string }{
		{half, "", half},
		{half, half + half, ""},
		{"last\n", half + half, "last\n"},
	} {
		d, err := openData(dir)
		if err != nil {
			t.Fatal(err)
		}
		var screen Screen
		stop := screen.keepOutput(dir)
		screen.log.write(run.writes)
		for path, want := range map[string]string{older: run.older, current: run.current} {
			if got, _ := os.ReadFile(path); string(got) != want {
				t.Errorf("run %d: %s has %d bytes, want %d", i, path, len(got), len(want))
			}
		}
		stop()
		d.close()
	}
}
