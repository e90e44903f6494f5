package producer

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/base/atomicfile"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/endpoint"
)

// watermarkInterval is how often a changed watermark is saved.
const watermarkInterval = time.Second

// watermarkScope says which watermarks count for the flow. Changing recoverNonce discards them all.
func watermarkScope(document runtimeconfig.Producer) string {
	if document.QueueType == queueMemory {
		return ""
	}
	return fmt.Sprintf("%s/%d", queueName(document), document.RecoverNonce)
}

func queueName(document runtimeconfig.Producer) string {
	return queueID(document) + "/" + cmp.Or(document.QueueType, queueLocal)
}

// watermarkFile keeps the latest watermark outside the queue, for the next leader term and the next
// process. One term uses it at a time. The zero value keeps the watermark in memory only.
type watermarkFile struct {
	path    string
	log     logr.Logger
	latest  string
	unsaved bool
}

// openWatermarkFile reads the file beside Options.HaltFile.
func openWatermarkFile(o Options) watermarkFile {
	if o.HaltFile == "" {
		return watermarkFile{}
	}
	path := filepath.Join(filepath.Dir(o.HaltFile), "watermark")
	raw, err := os.ReadFile(path)
	latest := strings.TrimSpace(string(raw))
	if decoded, invalid := base64.RawURLEncoding.DecodeString(latest); err == nil && (invalid != nil || len(decoded) == 0) {
		err = fmt.Errorf("%s is empty or damaged", path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Log.Error(err, "Cannot read the watermark; this start may miss a queue that went back in time")
	}
	return watermarkFile{path: path, log: o.Log, latest: latest}
}

// follow saves the producer's watermark until done reports that its Run has returned.
func (w *watermarkFile) follow(ctx context.Context, p *endpoint.Producer, done <-chan struct{}) {
	ticker := time.NewTicker(watermarkInterval)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			w.save(p.LastWatermark())
			return
		case <-ticker.C:
			if stats, err := p.Stats(ctx); err == nil {
				w.save(stats.Watermark)
			}
		}
	}
}

// save only logs a failure: a full disk must not stop the jobs that would make room.
func (w *watermarkFile) save(watermark string) {
	if watermark == "" || watermark == w.latest && !w.unsaved {
		return
	}
	w.latest = watermark
	if w.path == "" {
		return
	}
	err := atomicfile.Write(w.path, []byte(watermark+"\n"), 0o600)
	if err != nil && !w.unsaved {
		w.log.Info("Cannot save the watermark; a restart will check the queue against an older one", "cause", err.Error())
	}
	w.unsaved = err != nil
}
