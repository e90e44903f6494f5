package testkit

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

func TestAwaitReadyReportsAnEarlyExit(t *testing.T) {
	p := Spawn(t, exec.Command("sh", "-c", "exit 3"))
	err := p.AwaitReady(t.Context(), time.Hour, func() error { return io.EOF })
	if err == nil || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("got %v, want the exit status", err)
	}
}

func TestAwaitExitKillsTheGroupAfterItsTimeout(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	cmd := exec.Command("sh", "-c", "sleep 600 & echo started; wait")
	cmd.Stdout = w
	p := Spawn(t, cmd)
	w.Close()
	bufio.NewScanner(r).Scan()
	if p.AwaitExit(time.Millisecond) == nil {
		t.Error("the timeout is not reported")
	}
	_ = r.SetReadDeadline(time.Now().Add(Timeout))
	if _, err := io.ReadAll(r); err != nil {
		t.Errorf("the grandchild still holds the pipe: %v", err)
	}
}
