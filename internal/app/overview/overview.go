// Package overview prepares the lists of flows and types that the command line and the console share.
package overview

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	// checkTimeout is short, because the list is useful without the check.
	checkTimeout = 3 * time.Second
	// maxChecked is more than one, because a producer that has just started cannot tell yet.
	maxChecked = 3
)

// Flows is Client.Flows, with a warning if the operator is down. In a cluster that list holds only what
// the operator last wrote, so Flows asks the producers of a few running flows.
func Flows(ctx context.Context, c *client.Client) ([]client.Status, error) {
	flows, err := c.Flows(ctx)
	if err != nil {
		return flows, err
	}
	checked := slices.DeleteFunc(slices.Clone(flows), func(s client.Status) bool { return s.Live != nil || s.State != runtimeconfig.StateRunning })
	checked = checked[:min(len(checked), maxChecked)]
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for i := range checked {
		asking.Go(func() { checked[i], _ = c.Flow(checked[i].Name).Status(ctx) }) // the caller may lack the right
	}
	asking.Wait()
	shareOperatorWarning(flows, checked)
	return flows, nil
}

// shareOperatorWarning gives all flows the warning about the operator, if a checked one has it. It goes
// first, because their other problems may be out of date.
func shareOperatorWarning(flows, checked []client.Status) {
	var found []client.Diagnosis
	for i := range checked {
		found = append(append(found, checked[i].Diagnosis), checked[i].OtherProblems...)
	}
	at := slices.IndexFunc(found, func(d client.Diagnosis) bool { return d.Reason == v1alpha1.ReasonOperatorUnreachable })
	if at < 0 {
		return
	}
	for i := range flows {
		switch flow := &flows[i]; flow.Diagnosis.Health {
		case client.HealthOK:
			flow.Diagnosis = found[at]
		case client.HealthWarning:
			flow.Diagnosis, flow.OtherProblems = found[at], slices.Insert(flow.OtherProblems, 0, flow.Diagnosis)
		case client.HealthError: // scripts read the health from the first diagnosis
			flow.OtherProblems = append(flow.OtherProblems, found[at])
		}
	}
}
