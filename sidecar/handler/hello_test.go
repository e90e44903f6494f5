package handler

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

// slowReader is a stream whose frames are read when the test says so, also after its end.
type slowReader struct {
	appv1.Worker_WorkServer
	frames chan *appv1.AppFrame
}

func (slowReader) Context() context.Context { return context.Background() }

func (r slowReader) Recv() (*appv1.AppFrame, error) {
	if frame, ok := <-r.frames; ok {
		return frame, nil
	}
	return nil, io.EOF
}

func TestAHelloAtItsTimeoutOpensNoStream(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		s, late := NewStreams(StreamsOptions{HelloTimeout: time.Second}), slowReader{frames: make(chan *appv1.AppFrame)}
		if err := s.Work(late); err == nil {
			t.Error("a stream without a hello ends well")
		}
		late.frames <- &appv1.AppFrame{Hello: &appv1.Hello{Version: AppVersion}}
		close(late.frames)
		synctest.Wait()
		if s.Open() != 0 {
			t.Error("a stream that has ended takes deliveries")
		}
	})
}
