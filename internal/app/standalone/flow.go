package standalone

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/app/standalone/manifest"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
	"github.com/workpulling/workpulling/sidecar/producer"
)

// configPoll is long, because the configuration of a run never changes.
const configPoll = time.Hour

// newProducer makes the producer of a flow: the sidecar of a producer pod, reached through the run's listener and a loopback port.
func (r *run) newProducer(ctx context.Context, flow manifest.Flow) (*producer.Sidecar, error) {
	kept, err := r.data.flowDir(flow)
	if err != nil {
		return nil, err
	}
	stored, err := newQueue(ctx, flow, r.data, &r.plan, r.Options)
	if err != nil {
		return nil, err
	}
	uid, queueID, err := r.identify(ctx, stored)
	if err != nil {
		return nil, err
	}
	dir, err := r.data.runDir("flows", flow.Name)
	if err != nil {
		return nil, err
	}
	intake := runtimeconfig.IntakeOpen
	if flow.IsSuspended() {
		intake = runtimeconfig.IntakeSuspended
	}
	document := podbuilder.ProducerDocument(flow.WorkPullingFlow, intake)
	document.FlowUID, document.QueueID, document.Replicas = uid, queueID, 1
	document.Sources, document.RunSocket = r.plan.producerSources(flow), r.data.socket(intakeSocket)
	options := producer.Options{
		Log:         r.Log.WithValues("flow", flow.Name),
		Incarnation: protocol.Incarnation{PodUID: runtimeconfig.ProducerName(flow.Name), BootNonce: rand.Text()},
		Host:        loopback, Exclusive: true,
		ConfigFile: filepath.Join(dir, "config.json"), ConfigPoll: configPoll,
		CAFile: r.secretFile(sharedsecret.CAFile), TLSDir: string(r.secret), TokenFile: r.data.run("token"),
		DataDir: filepath.Join(kept, "queue"), LossFile: filepath.Join(kept, "volatile-jobs"), HaltFile: filepath.Join(kept, "failure.json"),
		QueueDir:         filepath.Join(dir, "queue"),
		TransportAddress: loopback + ":0",
		Authenticator:    r.plan.identity(r.authenticator, flow.Name),
		ProducerSocket:   r.producerSocket(flow.Name),
		TracerProvider:   r.TracerProvider,
		// Only the owner of the data directory reaches the socket.
		SocketAdministrator: submitter,
		OnJobFailed:         func(f delivery.Failure, suppressed int) { r.Screen.jobFailed(flow.Name, f, suppressed) },
		OnStranded: func(s queue.Summary) {
			r.Screen.warn("Flow %s: %d jobs and %d dead letters wait in a queue of the same name and another id. "+
				"If no other run uses it, adopt it: repeat this command with --queue-id %q",
				flow.Name, s.Jobs, s.DeadLetters, flow.Name+"="+s.QueueID)
		},
	}
	if flow.Spec.Queue.Type == v1alpha1.QueuePostgreSQL {
		options.PodName, document.QueueKey = runtimeconfig.ProducerName(flow.Name), cmp.Or(document.QueueKey, settings.DefaultConnectionKey)
		if err := writeConnection(options.QueueDir, document.QueueKey, stored.connection); err != nil {
			return nil, err
		}
		stored.markPostgreSQL()
	}
	secret, err := r.plan.signingSecret(flow)
	if secret != nil {
		options.SigningFile = filepath.Join(dir, "signing-secret")
		err = os.WriteFile(options.SigningFile, secret, 0o600)
	}
	err = errors.Join(err, os.MkdirAll(options.DataDir, 0o700), writeDocument(options.ConfigFile, document))
	if err != nil {
		return nil, err
	}
	made, err := producer.New(options)
	if err != nil {
		return nil, fmt.Errorf("preparing the producer of flow %s: %w", flow.Name, err)
	}
	return made, nil
}

// runProducer runs the producer of a flow.
func (r *run) runProducer(ctx context.Context, flow string) error {
	err := r.producers[flow].Run(ctx)
	if errors.Is(err, producer.ErrTakenOver) {
		return fmt.Errorf("flow %s: another run has taken its PostgreSQL queue over and continues with its jobs. "+
			"A copy of a data directory uses the original's queue; for a separate queue, start with an empty --data", flow)
	}
	return err
}

// identify returns the flow's UID, and the id of its queue if that is another.
func (r *run) identify(ctx context.Context, stored *Queue) (uid, queueID string, err error) {
	flow := stored.flow
	for name := range r.QueueIDs {
		if !slices.ContainsFunc(r.plan.flows, func(f manifest.Flow) bool { return f.Name == name }) {
			return "", "", fmt.Errorf("--queue-id %s: the manifests have no such flow", name)
		}
	}
	id, adopts := r.QueueIDs[flow.Name]
	if !adopts {
		uid, err = r.data.uid(flow)
		return uid, flow.QueueID(), err
	}
	if flow.QueueID() != "" {
		return "", "", fmt.Errorf("--queue-id %s: the manifest names its queue itself; set its annotation %s to %q instead",
			flow.Name, v1alpha1.AnnotationQueueID, id)
	}
	if err := protocol.CheckID("--queue-id", id); err != nil {
		return "", "", err
	}
	if kept, err := stored.keptUID(); err != nil || kept == id {
		return id, "", err
	}
	// Opening the queue would create it, so a mistyped id is found by reading.
	if err := stored.spec(id).Export(ctx, func(queue.Snapshot) error { return nil }); err != nil {
		return "", "", fmt.Errorf("--queue-id %s=%s: nothing was adopted: %w", flow.Name, id, err)
	}
	return id, "", r.data.keepUID(flow, id)
}

// longestSocket is the longest path of a Unix socket that every system takes.
const longestSocket = 103

// producerSocketPath is where programs open producer streams; empty where the data directory has too long a path for one more level.
func (r *run) producerSocketPath(flow string) string {
	if path := r.data.run("flows", flow, "producer.sock"); len(path) <= longestSocket {
		return path
	}
	return ""
}

// producerSocket is producerSocketPath, and says what to do where there is none.
func (r *run) producerSocket(flow string) string {
	path := r.producerSocketPath(flow)
	if path == "" {
		r.Screen.say("Flow %s: no socket for producer streams, because its path would be too long: a shorter --data helps", flow)
	}
	return path
}

// writeConnection puts the connection string where the volume of its Secret would be.
func writeConnection(dir, key, connection string) error {
	return errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, key), []byte(connection), 0o600))
}

func writeDocument[T runtimeconfig.Producer | runtimeconfig.Worker](file string, document T) error {
	text, _, err := runtimeconfig.Marshal(document)
	if err != nil {
		return err
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return fmt.Errorf("writing a configuration: %w", err)
	}
	return nil
}
