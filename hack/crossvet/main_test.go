package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestFindsWhatIsWrongOnDarwin(t *testing.T) {
	const mounts = `import "syscall"; func f() { _ = syscall.Mount }`
	for file, c := range map[string]struct{ source, want string }{
		"b_test.go":       {mounts, "undefined: syscall.Mount"},
		"b_linux_test.go": {mounts, "<nil>"},
		"b_darwin.go":     {`import "sync"; func f(sync.Mutex) {}`, "passes lock by value"},
	} {
		t.Run(file, func(t *testing.T) {
			t.Chdir(t.TempDir())
			write := func(name, text string) error { return os.WriteFile(name, []byte(text), 0o600) }
			if err := errors.Join(write("go.mod", "module a"), write("a.go", `package a; import _ "sync"`), write(file, "package a;"+c.source)); err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprint(run("darwin", []string{"."})); !strings.Contains(got, c.want) {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
