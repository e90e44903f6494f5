package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/standalone/manifest"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/sidecar/producer"
	"github.com/workpulling/workpulling/sidecar/producer/position"
	"github.com/workpulling/workpulling/sidecar/producer/queuespec"
)

// Queue is the queue that Run uses for a flow, seen from outside its producer.
type Queue struct {
	flow       manifest.Flow
	data       *data  // may not be locked
	connection string // of a PostgreSQL queue
}

// FindQueue reads the manifests. It neither locks the data directory nor opens a database.
func FindQueue(ctx context.Context, name string, options Options) (*Queue, error) {
	options.setDefaults()
	set, err := manifest.Load(ctx, options.Manifests, options.Stdin)
	if err != nil {
		return nil, err
	}
	flows := map[string]manifest.Flow{}
	for _, flow := range set.Flows {
		if before, twice := flows[flow.Name]; twice {
			return nil, fmt.Errorf("%s: flow %s is also defined at %s", flow.At, flow.Name, before.At)
		}
		flows[flow.Name] = flow
	}
	if err := cmp.Or(unknown("the command", map[string]bool{name: true}, flows), unknown("--dsn", options.Connections, flows)); err != nil {
		return nil, err
	}
	if flows[name].Spec.Queue.Type == v1alpha1.QueueMemory {
		return nil, fmt.Errorf("flow %s has a Memory queue; only Local and PostgreSQL queues can be exported and imported", name)
	}
	return newQueue(ctx, flows[name], &data{dir: options.Data}, &plan{set: &set}, options)
}

func newQueue(ctx context.Context, flow manifest.Flow, d *data, p *plan, options Options) (q *Queue, err error) {
	q = &Queue{flow: flow, data: d}
	if flow.Spec.Queue.Type == v1alpha1.QueuePostgreSQL {
		q.connection, err = p.connection(flow, options)
	} else {
		err = p.checkConnection(flow, options)
	}
	if err == nil {
		err = q.checkType(ctx)
	}
	return q, err
}

// postgreSQLMarker is a file that says that the flow's jobs are in a database.
const postgreSQLMarker = "postgresql"

// markPostgreSQL ignores errors, because a run must start on a full disk. The next run tries again.
func (q *Queue) markPostgreSQL() { _ = os.WriteFile(q.path(postgreSQLMarker), nil, 0o600) }

// checkType refuses a change of spec.queue.type that may leave jobs behind. In a cluster the API
// server does that.
func (q *Queue) checkType(ctx context.Context) error {
	exists := func(name string) bool {
		_, err := os.Stat(q.path(name))
		return err == nil
	}
	var former v1alpha1.QueueType
	switch {
	case q.flow.Spec.Queue.Type != v1alpha1.QueuePostgreSQL && exists(postgreSQLMarker):
		former = v1alpha1.QueuePostgreSQL
	case !q.isLocal() && (exists("queue/queue.db") || exists("queue/queue.log")) &&
		local.Export(ctx, local.Options{Dir: q.path("queue")}, requireFinished) != nil:
		former = v1alpha1.QueueLocal
	default:
		return nil
	}
	return fmt.Errorf("%s: spec.queue.type of flow %s is %s, but its %s queue may still hold jobs or dead letters. Change the type back. "+
		"To switch, export the jobs with the old type, move %s away, and import them with the new type",
		q.flow.At, q.flow.Name, q.flow.Spec.Queue.Type, former, quoted(q.path("")))
}

func requireFinished(s queue.Snapshot) error {
	for r, err := range s.Records {
		if err != nil || !r.Settled() {
			return cmp.Or(err, queue.ErrNotEmpty)
		}
	}
	return nil
}

// keptUID returns the content of the file uid, or "" if there is none.
func (q *Queue) keptUID() (string, error) {
	uid, err := os.ReadFile(q.path("uid"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(uid)), err
}

func (q *Queue) path(name string) string { return filepath.Join(q.data.flowPath(q.flow), name) }

func (q *Queue) isLocal() bool { return q.flow.Spec.Queue.Type == v1alpha1.QueueLocal }

func (q *Queue) spec(uid string) queuespec.Spec {
	return queuespec.Spec{
		Type: string(q.flow.Spec.Queue.Type), Flow: queue.FlowName{Namespace: q.flow.Namespace, Name: q.flow.Name},
		FlowUID: uid, QueueID: q.flow.QueueID(), Dir: q.path("queue"), ConnString: q.connection,
	}
}

// Export implements queue.Exporter. It asks the run for a Local queue that is in use, and reads any
// other directly.
func (q *Queue) Export(ctx context.Context, read func(queue.Snapshot) error) error {
	uid, err := q.keptUID()
	if err != nil {
		return err
	}
	spec := q.spec(uid)
	if !q.isLocal() && spec.ID() == "" {
		return fmt.Errorf("flow %s has never run in %s, so its queue is unknown; check --data, or set the annotation %s",
			q.flow.Name, q.data.dir, v1alpha1.AnnotationQueueID)
	}
	read = producer.RefuseRegressed(q.path("failure.json"), runtimeconfig.Producer{
		FlowUID: uid, QueueID: spec.QueueID, QueueType: spec.Type, RecoverNonce: q.flow.Spec.RecoverNonce,
	}, read)
	if err := spec.Export(ctx, read); !errors.Is(err, local.ErrLocked) {
		return err
	}
	run := client.ForDataDirectory(q.data.dir)
	defer run.Close()
	return run.Flow(q.flow.Name).Export(ctx, read)
}

// Import fills the queue of a flow that is not running, and creates the queue if needed.
func (q *Queue) Import(ctx context.Context, s queue.Snapshot) error {
	locked, err := openData(q.data.dir)
	if err != nil {
		return err
	}
	defer locked.close()
	uid, err := locked.uid(q.flow)
	if err != nil {
		return err
	}
	err = q.spec(uid).Import(ctx, s)
	if errors.Is(err, queue.ErrNotEmpty) || q.isLocal() && errors.Is(err, queue.ErrConflict) {
		return fmt.Errorf("%w\nTo give this flow a new queue, move %s away", err, quoted(q.path("")))
	} else if err != nil {
		return err
	}
	if !q.isLocal() {
		q.markPostgreSQL()
	}
	// These files describe the queue that the import replaces, and would halt the flow. The position
	// stays, so that the next run names the jobs that the import lacks.
	return errors.Join(os.RemoveAll(q.path("watermark")), os.RemoveAll(q.path("failure.json")),
		position.AcceptNext(q.path(position.FileName)))
}

// withoutBackups keeps export and import off the TCP listener, whose token is for submitters.
func withoutBackups(next http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", next)
	for _, route := range []string{"export", "import"} {
		mux.HandleFunc("/v1/flows/{flow}/"+route, func(w http.ResponseWriter, _ *http.Request) {
			problem(w, http.StatusForbidden, "forbidden", "Only for the owner of the data directory", "use workpulling queue "+route)
		})
	}
	return mux
}
