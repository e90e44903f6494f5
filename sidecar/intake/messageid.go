package intake

import (
	"context"

	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
)

// eventID is the MessageID of a CloudEvent.
func eventID(source, id string) string { return jobid.HashIfLong(jobid.Join(source, id)) }

// keyID is the MessageID of a plain body: keys belong to the scope of who chose them.
func keyID(scope, key string) string {
	return jobid.HashIfLong(jobid.Separator + scope + jobid.Separator + key)
}

// ownIDs returns the ids that a caller's key can have. That of its account comes first, because an account
// that has joined the app keeps its jobs from before.
func ownIDs(by transport.Submitter, key string) []string {
	if by.App {
		return []string{keyID(by.Account(), key), jobid.OfApp(key)}
	}
	return []string{keyID(by.Account(), key)}
}

// useAppIDs gives the jobs the ids of the flow's app if the sender shares those. A job keeps an id that its
// account has used before, because it would otherwise run twice.
func (i *Intake) useAppIDs(ctx context.Context, from sender, jobs []decoded) {
	if !from.caller.App && !from.AppIDs {
		return
	}
	var keyed []*decoded
	var earlierIDs []string
	for n := range jobs {
		d := &jobs[n]
		key := d.key
		if key == "" && from.AppIDs {
			key = d.job.Headers[protocol.HeaderCloudEvent+"id"]
		}
		if key != "" && d.err == nil {
			*d = d.withID(jobid.OfApp(key))
			keyed = append(keyed, d)
			earlierIDs = append(earlierIDs, keyID(from.caller.Account(), key))
		}
	}
	if len(keyed) == 0 {
		return
	}
	used, err := i.knowsIDs(ctx, earlierIDs)
	for n, d := range keyed {
		if err != nil {
			d.err = err
		} else if used[n] {
			*d = d.withID(earlierIDs[n])
		}
	}
}

func (i *Intake) knowsIDs(ctx context.Context, ids []string) ([]bool, error) {
	producer, err := i.options.Producer()
	if err != nil {
		return nil, err
	}
	return producer.KnowsIDs(ctx, ids)
}
