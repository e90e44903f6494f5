package producer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
	"github.com/workpulling/workpulling/sidecar/producer/queuespec"
)

// errNoConnection means that the Secret with the connection string, or its key, is missing.
var errNoConnection = errors.New("the connection string of the queue is missing")

// openPostgreSQL sets q up to open the database that the user's Secret names. The database is
// reopened when any key of the Secret changes, such as the connection string or a certificate.
func (q *lazyQueue) openPostgreSQL(o Options, document runtimeconfig.Producer) {
	key := cmp.Or(document.QueueKey, settings.DefaultConnectionKey)
	file := filepath.Join(o.QueueDir, key)
	q.shared = true
	q.version = func() string { return fingerprint(o.QueueDir) }
	q.open = func(ctx context.Context, window time.Duration) (queue.FeatureQueue, error) {
		dsn, err := queuespec.ReadConnString(file)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, queuespec.ErrEmptyConnString) {
			return nil, fmt.Errorf("%w: Secret %q in namespace %s does not exist, or has no key %q",
				errNoConnection, document.QueueSecret, document.Namespace, key)
		}
		if err != nil {
			return nil, err
		}
		spec := queueSpec(o, document, window)
		spec.ConnString, spec.Guard = dsn, &q.guard
		if !q.importing.Load() {
			spec.BeforeCreate = q.guard.AdmitAbsent
		}
		return spec.Open(ctx)
	}
}

// fingerprint hashes the files of a directory. It skips names that start with "..", which the
// kubelet uses for atomic updates.
func fingerprint(dir string) string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return ""
	}
	sum := sha256.New()
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), "..") {
			continue
		}
		if raw, err := os.ReadFile(filepath.Join(dir, entry.Name())); err == nil {
			fmt.Fprintf(sum, "%s %d\n%s", entry.Name(), len(raw), raw)
		}
	}
	return string(sum.Sum(nil))
}
