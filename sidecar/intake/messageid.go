package intake

import (
	"context"
	"errors"

	"github.com/workpulling/workpulling/runtime/endpoint"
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
	for n := range jobs {
		d := &jobs[n]
		key := d.key
		if key == "" && from.AppIDs {
			key = d.job.Headers[protocol.HeaderCloudEvent+"id"]
		}
		if sharesIDs := from.caller.App || from.AppIDs; sharesIDs && key != "" && d.err == nil {
			id, err := i.earlierOrAppID(ctx, from.caller.Submitter, key)
			d.err = err
			*d = d.withID(id)
		}
	}
}

func (i *Intake) earlierOrAppID(ctx context.Context, by transport.Submitter, key string) (string, error) {
	producer, err := i.options.Producer()
	if err != nil {
		return jobid.OfApp(key), err
	}
	earlier := keyID(by.Account(), key)
	if _, err = producer.Lookup(ctx, earlier); !errors.Is(err, endpoint.ErrNotFound) {
		return earlier, err
	}
	return jobid.OfApp(key), nil
}
