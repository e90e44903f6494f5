package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/backup"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
)

// salvageQueueCommand is "workpulling queue salvage" for kubectl exec: the image has no tool that
// could copy the files out of the volume.
func salvageQueueCommand(p *place) *cobra.Command {
	return &cobra.Command{
		Use:   "salvage-queue",
		Short: "Export what can be read of this pod's damaged Local queue to standard output",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			report := func(text string) { fmt.Fprintln(cmd.ErrOrStderr(), text) }
			options := local.SalvageOptions{Dir: p.Path(runtimeconfig.DataDir), Digest: endpoint.Digest, Report: report}
			return local.Salvage(cmd.Context(), options, func(s queue.Snapshot) error {
				return backup.Write(cmd.OutOrStdout(), backup.Origin{CreatedAt: time.Now()}, s)
			})
		},
	}
}
