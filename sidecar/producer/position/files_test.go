package position

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/go-logr/logr"
	"github.com/google/go-cmp/cmp"
	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/runtime/queue"
)

func openWatched(path string) *Guard {
	g := &Guard{}
	g.Open(logr.Discard(), path, "q", true)
	return g
}

// A run of release 0.7 stops at cursor 5, and the next run is killed at 9. Then something else happens.
func TestBothFilesAreRead(t *testing.T) {
	type known struct{ Latest, InJSONFile, Lost int64 }
	for name, c := range map[string]struct {
		then func(g gomega.Gomega, path string)
		want known
	}{
		"nothing": {func(gomega.Gomega, string) {}, known{Latest: 9, InJSONFile: 5}},
		"a start and a stop": {func(_ gomega.Gomega, path string) {
			guard := openWatched(path)
			defer guard.KeepSaved()()
			guard.Observe(queue.Position{Cursor: 10})
		}, known{Latest: 10, InJSONFile: 5}},
		"an earlier release goes on": {func(g gomega.Gomega, path string) {
			g.Expect(writeJSON(path, Record{Queue: "q", Position: queue.Position{Cursor: 12}})).To(gomega.Succeed())
		}, known{Latest: 12, InJSONFile: 12}},
		"an earlier release accepts a loss": {func(g gomega.Gomega, path string) {
			g.Expect(writeJSON(path, Record{Queue: "q", Position: queue.Position{Cursor: 2}, LostJobs: 3})).To(gomega.Succeed())
		}, known{Latest: 2, InJSONFile: 2, Lost: 3}},
		"an import with 7 jobs": {func(g gomega.Gomega, path string) {
			g.Expect(AcceptNext(path)).To(gomega.Succeed())
			g.Expect(openWatched(path).Admit(queue.Position{Cursor: 7})).To(gomega.Succeed())
		}, known{Latest: 7, InJSONFile: 7, Lost: 2}},
		"damage to the old file": {func(g gomega.Gomega, path string) {
			g.Expect(os.WriteFile(path, []byte("{"), 0o600)).To(gomega.Succeed())
		}, known{Latest: 9}},
		"damage to the new file": {func(g gomega.Gomega, path string) {
			g.Expect(os.WriteFile(filepath.Join(filepath.Dir(path), latestName), []byte("{"), 0o600)).To(gomega.Succeed())
		}, known{Latest: 5, InJSONFile: 5}},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), FileName)
			stopped := Record{Queue: "q", Position: queue.Position{Cursor: 5}, Used: true}
			gomega.NewWithT(t).Expect(writeJSON(path, stopped)).To(gomega.Succeed())
			killed := openWatched(path)
			killed.Observe(queue.Position{Cursor: 9})
			killed.save()

			c.then(gomega.NewWithT(t), path)
			var old Record
			_ = readJSON(path, &old) // one case damages it
			latest := openWatched(path).Record()
			if diff := cmp.Diff(c.want, known{latest.Position.Cursor, old.Position.Cursor, latest.LostJobs}); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestAPodWritesOnlyTheJSONFile(t *testing.T) {
	dir := t.TempDir()
	g := open(filepath.Join(dir, FileName), "q")
	g.Observe(queue.Position{Cursor: 5})
	g.save()
	gomega.NewWithT(t).Expect(filepath.Glob(filepath.Join(dir, "*"))).To(gomega.ConsistOf(filepath.Join(dir, FileName)))
}
