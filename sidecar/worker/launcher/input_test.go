//go:build unix

package launcher

import (
	"io"
	"os"
	"testing"
)

func TestInputIsSeekableReadOnlyAndUnnamed(t *testing.T) {
	for name, open := range map[string]func(string, []byte) (*os.File, error){"default": openInput, "fallback": unlinkedFile} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			file, err := open(dir, []byte("payload"))
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			if _, err := file.WriteString("x"); err == nil {
				t.Error("the file is writable")
			}
			for _, want := range []string{"payload", "load"} {
				if got, err := io.ReadAll(file); err != nil || string(got) != want {
					t.Errorf("read %q, %v; want %q", got, err, want)
				}
				if _, err := file.Seek(-4, io.SeekEnd); err != nil {
					t.Error(err)
				}
			}
			if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
				t.Errorf("the directory holds %v, %v", entries, err)
			}
		})
	}
}
