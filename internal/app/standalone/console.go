package standalone

import (
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/console"
)

// startConsole serves the web console until stop is called, so that it also shows the drain.
func (r *run) startConsole() (stop func(), err error) {
	if r.Console == NoListen || r.Console == "" && (r.Listen == NoListen || r.Screen.Quiet) {
		return func() {}, nil
	}
	c := client.ForDataDirectory(r.Data)
	server, err := console.Listen(r.Console, c, "Run in "+r.Data)
	if err != nil {
		return nil, err
	}
	r.Screen.warn("Console: %s", server.URL())
	serving := newLayer(func(err error) { r.Screen.warn("%v", err) }) // the flows go on without it
	serving.start(server.Run)
	return func() {
		serving.end()
		c.Close()
	}, nil
}
