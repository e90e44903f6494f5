package standalone

import (
	"fmt"
	"net"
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

// openConsole leaves loopback only for an explicit 0.0.0.0 or [::], which a container needs to
// publish the port. No URL with another address would pass the console's Host check.
func (r *run) openConsole(c *client.Client) (*console.Server, error) {
	target := "Run in " + r.Data
	if host, _, _ := net.SplitHostPort(r.Console); !net.ParseIP(host).IsUnspecified() {
		return console.Listen(r.Console, c, target)
	}
	listener, err := net.Listen("tcp", r.Console)
	if err != nil {
		return nil, err
	}
	r.Screen.warn("The console listens on all addresses, without TLS. Publish it only on 127.0.0.1. If the published port differs, use it in the URL below.")
	return console.New(listener, c, target), nil
}

// startConsole serves the web console until stop is called, so that it also shows the drain.
func (r *run) startConsole() (stop func(), err error) {
	if r.Console == NoListen || r.Console == "" && (r.Listen == NoListen || r.Screen.Quiet) {
		return func() {}, nil
	}
	c := client.ForDataDirectory(r.Data)
	server, err := r.openConsole(c)
	if err != nil {
		return nil, fmt.Errorf("--console: %w; choose a free port of 127.0.0.1, or of 0.0.0.0 in a container", err)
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
