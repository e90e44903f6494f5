package pool

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the fake client copies every object through JSON, and the heap is small
	m.Run()
}
