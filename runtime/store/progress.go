package store

import "context"

type progressKey struct{}

// WithProgress lets a back-end that is opened during a Load say how far it has come. listen may be
// called from any goroutine. It travels in the context, because Load has no argument for it.
func WithProgress(ctx context.Context, listen func(progress string)) context.Context {
	return context.WithValue(ctx, progressKey{}, listen)
}

// ReportProgress passes a text for people to the context's listener, if it has one.
func ReportProgress(ctx context.Context, progress string) {
	if listen, ok := ctx.Value(progressKey{}).(func(string)); ok {
		listen(progress)
	}
}
