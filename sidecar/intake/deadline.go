package intake

import (
	"net/http"
	"time"
)

// withWriteTimeout makes a stream full-duplex and replaces its overall deadlines with a timeout
// for each write, so that only a client that stops reading times out here.
func (i *Intake) withWriteTimeout(w http.ResponseWriter) http.ResponseWriter {
	control := http.NewResponseController(w)
	_ = control.EnableFullDuplex() // HTTP/2 is always full-duplex
	_ = control.SetReadDeadline(time.Time{})
	_ = control.SetWriteDeadline(time.Time{})
	return &deadlineWriter{ResponseWriter: w, control: control, timeout: i.options.LineTimeout}
}

// deadlineWriter applies a timeout to each write.
type deadlineWriter struct {
	http.ResponseWriter
	control *http.ResponseController
	timeout time.Duration
}

func (w *deadlineWriter) Write(p []byte) (int, error) {
	_ = w.control.SetWriteDeadline(time.Now().Add(w.timeout)) //nolint:forbidigo // an I/O deadline
	defer func() { _ = w.control.SetWriteDeadline(time.Time{}) }()
	return w.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController reach the connection.
func (w *deadlineWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
