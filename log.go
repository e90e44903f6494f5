package workpulling

import (
	"context"
	"io"
	"log/slog"
	"slices"

	"github.com/workpulling/workpulling/runtime/endpoint"
)

// LogHandler passes records on to next, which also decides the level. If a record has the context of a
// [Handler], as with [slog.InfoContext], and the flow keeps logs, it is also added to the attempt's log.
// That copy is made before next sees the record, so hide secrets with [slog.LogValuer], not ReplaceAttr.
//
// As with any wrapper that is given to [slog.SetDefault], next must not be slog's built-in default handler.
func LogHandler(next slog.Handler) slog.Handler {
	return &logHandler{next, func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, nil) }}
}

type logHandler struct {
	slog.Handler
	// textTo returns a handler for one attempt's log, with the attributes and groups so far.
	textTo func(io.Writer) slog.Handler
}

func (h *logHandler) Handle(ctx context.Context, record slog.Record) error {
	if log := logOf(ctx); log != nil {
		_ = h.textTo(log).Handle(ctx, record) // writing to a log never fails
	}
	return h.Handler.Handle(ctx, record)
}

func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	next := h.Handler.WithAttrs(slices.Clone(attrs)) // it may change them
	return &logHandler{next, func(w io.Writer) slog.Handler { return h.textTo(w).WithAttrs(attrs) }}
}

func (h *logHandler) WithGroup(name string) slog.Handler {
	return &logHandler{h.Handler.WithGroup(name), func(w io.Writer) slog.Handler { return h.textTo(w).WithGroup(name) }}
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
