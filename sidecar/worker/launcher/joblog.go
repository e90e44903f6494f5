package launcher

import (
	"sync"
	"time"

	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

// logInterval is how long output waits for more before it is sent.
const logInterval = 250 * time.Millisecond

// jobLog sends the end of an attempt's log to the sidecar. Write never waits for the stream.
type jobLog struct {
	limit  int // 0 if the flow keeps no logs
	report func(*appv1.Report)

	// sending keeps the outcome from overtaking a report.
	sending sync.Mutex

	mu     sync.Mutex
	unsent []byte
	size   int64
	timer  *time.Timer // runs while there are unsent bytes
}

func (l *jobLog) Write(p []byte) (int, error) {
	if l.limit == 0 || len(p) == 0 {
		return len(p), nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unsent == nil {
		l.timer = time.AfterFunc(logInterval, l.flush)
	}
	l.unsent = appendTail(l.unsent, p, l.limit)
	l.size += int64(len(p))
	return len(p), nil
}

// flush sends the unsent bytes, and returns when every earlier report is on the stream too.
func (l *jobLog) flush() {
	l.sending.Lock()
	defer l.sending.Unlock()
	l.mu.Lock()
	text := l.unsent
	offset := l.size - int64(len(text))
	l.unsent = nil
	if text != nil {
		l.timer.Stop()
	}
	l.mu.Unlock()
	if text != nil {
		l.report(&appv1.Report{Log: text, LogOffset: &offset})
	}
}

// appendTail appends p to tail, and returns the last limit bytes.
func appendTail(tail, p []byte, limit int) []byte {
	tail = append(tail, p[max(len(p)-limit, 0):]...)
	return tail[max(len(tail)-limit, 0):]
}
