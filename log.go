package workpulling

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"sync"

	"github.com/workpulling/workpulling/runtime/endpoint"
)

// LogHandler returns a handler that writes to out. If a record has the context of a [Handler], as with
// [slog.InfoContext], and the flow keeps logs, the same text is added to the attempt's log.
//
// newHandler chooses the format, the level and what is redacted. It is called for each such record, so it
// should be as cheap as [slog.NewJSONHandler].
func LogHandler(out io.Writer, newHandler func(io.Writer) slog.Handler) slog.Handler {
	shared := logWriter{mu: new(sync.Mutex), out: out, attempt: io.Discard}
	return &logHandler{newHandler(shared), shared, newHandler}
}

type logHandler struct {
	slog.Handler
	writer logWriter
	// newHandler includes the attributes and groups so far.
	newHandler func(io.Writer) slog.Handler
}

func (h *logHandler) Handle(ctx context.Context, record slog.Record) error {
	writer := h.writer
	writer.attempt = logOf(ctx)
	if writer.attempt == nil {
		return h.Handler.Handle(ctx, record)
	}
	return h.newHandler(writer).Handle(ctx, record)
}

func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.derive(func(base slog.Handler) slog.Handler { return base.WithAttrs(slices.Clone(attrs)) }) // it may change them
}

func (h *logHandler) WithGroup(name string) slog.Handler {
	return h.derive(func(base slog.Handler) slog.Handler { return base.WithGroup(name) })
}

func (h *logHandler) derive(with func(slog.Handler) slog.Handler) slog.Handler {
	return &logHandler{with(h.Handler), h.writer, func(w io.Writer) slog.Handler { return with(h.newHandler(w)) }}
}

// logWriter copies text to an attempt's log. It locks out, because each handler has only its own lock.
type logWriter struct {
	mu           *sync.Mutex
	out, attempt io.Writer
}

func (w logWriter) Write(text []byte) (int, error) {
	_, _ = w.attempt.Write(text) // it never fails
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.out.Write(text)
}

// logOf returns the log of a handler's context, or nil if none is kept.
func logOf(ctx context.Context) io.Writer {
	switch a := attemptOf(ctx).(type) {
	case *appAttempt:
		if a.delivery.GetMaxLogBytes() > 0 {
			return a
		}
	case endpoint.Attempt:
		if log := a.Log(); log != nil {
			return log
		}
	}
	return nil
}
