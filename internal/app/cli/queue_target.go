package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/standalone"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// flowQueue is the queue of a flow, wherever it is.
type flowQueue = intake.Backup

// queueFlags say where a flow is. With manifests, the queue of a standalone flow is opened without a run.
type queueFlags struct {
	targetFlags
	manifests, connections []string
}

func (f *queueFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.manifests, "filename", "f", nil, "manifest file or directory of a flow on this machine, which need not run; may be repeated")
	flags.StringArrayVar(&f.connections, "dsn", nil, "with -f, FLOW=env:NAME or FLOW=file:PATH: where the connection string of a PostgreSQL queue is")
	f.targetFlags.add(cmd)
}

// with calls use with the queue of a flow.
func (f *queueFlags) with(cmd *cobra.Command, flow string, use func(context.Context, flowQueue) error) error {
	if len(f.manifests) > 0 {
		q, err := f.findByManifest(cmd, flow)
		if err != nil {
			return err
		}
		return use(cmd.Context(), q)
	}
	if len(f.connections) > 0 {
		return usagef("--dsn needs the flow's manifest: add -f, as for workpulling run")
	}
	c, err := f.connect()
	if err != nil {
		return err
	}
	defer c.Close()
	err = use(cmd.Context(), c.Flow(flow))
	if f.standalone() && errors.Is(err, client.ErrUnavailable) {
		return fmt.Errorf("%w; without a run, name the flow's manifest with -f", err)
	}
	return err
}

func (f *queueFlags) findByManifest(cmd *cobra.Command, flow string) (flowQueue, error) {
	if f.clusterFlag() != "" {
		return nil, usagef("-f selects a flow on this machine; leave it out for a flow in a cluster")
	}
	connections, err := standalone.Assignments("dsn", f.connections)
	if err != nil {
		return nil, &usageError{err}
	}
	return standalone.FindQueue(cmd.Context(), flow, standalone.Options{
		Manifests: f.manifests, Stdin: cmd.InOrStdin(), Data: cmp.Or(f.data, standalone.DefaultData), Connections: connections, Environ: os.Environ(),
	})
}
