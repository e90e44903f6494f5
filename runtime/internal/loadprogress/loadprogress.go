// Package loadprogress lets a queue that is opened during a load say how far it has come. The
// listener travels in the context, because the interfaces between the two are released.
package loadprogress

import "context"

type key struct{}

// With returns a context whose reports go to listen, from any goroutine.
func With(ctx context.Context, listen func(progress string)) context.Context {
	return context.WithValue(ctx, key{}, listen)
}

// Report passes a text for people to the context's listener, if it has one.
func Report(ctx context.Context, progress string) {
	if listen, ok := ctx.Value(key{}).(func(string)); ok {
		listen(progress)
	}
}
