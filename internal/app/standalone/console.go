package standalone

import (
	"regexp"
	"strings"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/console"
)

var quotedCommand = regexp.MustCompile("`workpulling [^`]*`")

// addDataFlag makes each `command` in line reach this run, and not the cluster of a kubeconfig.
func (r *run) addDataFlag(line string) string {
	return quotedCommand.ReplaceAllStringFunc(line, func(command string) string {
		return strings.TrimSuffix(command, "`") + " --data " + quoted(r.Data) + "`"
	})
}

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
	server.Hint = r.addDataFlag
	r.Screen.warn("Console: %s", server.URL())
	serving := newLayer(func(err error) { r.Screen.warn("%v", err) }) // the flows go on without it
	serving.start(server.Run)
	return func() {
		serving.end()
		c.Close()
	}, nil
}
