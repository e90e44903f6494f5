//go:build compat

package compat

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

var versionToRecord = flag.String("record", "", "the version of the released tree, to record its samples")

// TestRecordSamples is `make compat-sample`.
func TestRecordSamples(t *testing.T) {
	if *versionToRecord == "" {
		return
	}
	s := &scenario{release: *versionToRecord, programs: taskPrograms{sdks: released}}
	switch {
	case s.has(outboxRows):
		s.programs.goProgram = released.buildProgram(t, "tasks", "outbox")
	case s.has(goTasks):
		s.programs.goProgram = released.buildProgram(t, "tasks")
	}
	for _, kind := range queueKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := *s
			s.installation = install(t, absolute(t, released.path("bin/workpulling")), kind, allowedRetention, nil)
			s.defineFlows()
			s.play()
			s.record(kind)
		})
	}
}

// record copies what the kill has left. Then it lets the release open the original, and notes what that reports and runs.
func (s *scenario) record(kind string) {
	t, archive := s.t, sample{dir: s.t.TempDir()}
	s.copyData(archive)
	exported := map[*flow][]string{}
	if s.has(exports) {
		for _, f := range s.flows {
			export := s.export(f)
			must(t, os.WriteFile(archive.path(f.Name+exportSuffix), export, 0o600))
			for _, job := range contentsOf(t, export).Records {
				exported[f] = append(exported[f], job.MessageID)
			}
		}
	}

	r := s.start()
	for _, f := range s.flows {
		ids := exported[f]
		for _, submitted := range f.Submissions {
			ids = append(ids, submitted.ID)
		}
		s.noteAnswers(r, f, slices.Compact(slices.Sorted(slices.Values(ids))))
		r.expectRepeats(f, f.Submissions)
	}
	r.stop(os.Interrupt)

	r = s.start(s.appPools(confirmAll, s.flows...)...)
	for _, f := range s.flows {
		r.expectMerges(f) // which changes the sequences of those jobs
		r.finishJobs(f)
		f.Deliveries = s.deliveries(confirmAll, f)
		gomega.NewWithT(t).Expect(f.Deliveries).To(gomega.HaveLen(len(f.Unfinished)))
		s.expectDeliveries(f)
	}
	r.stop(os.Kill)

	flows, err := json.MarshalIndent(s.flows, "", " ")
	must(t, err)
	must(t, os.WriteFile(archive.path(flowsFile), flows, 0o600))
	s.expectNothingOfThisMachine(archive)
	if !t.Failed() {
		outputOf(t, exec.CommandContext(t.Context(), "tar", "--use-compress-program=gzip -9", "--sparse", "--sort=name", "--numeric-owner", "--owner=0", "--group=0",
			"-cf", samplePath(s.release, kind), "-C", archive.dir, "."))
	}
}

// psqlCommand matches the lines of a dump that only psql understands.
var psqlCommand = regexp.MustCompile(`(?m)^\\(un)?restrict .*\n`)

func (s *scenario) copyData(to sample) {
	t := s.t
	// These hold the run's keys and the paths of this machine. A start makes them again.
	must(t, os.RemoveAll(filepath.Join(s.data(), "run")))
	must(t, os.RemoveAll(filepath.Join(s.data(), "logs")))
	// Most of a journal is zeros.
	outputOf(t, exec.CommandContext(t.Context(), "cp", "-a", "--sparse=always", s.data(), to.path(dataDir)))
	if s.dsn != "" {
		dump := outputOf(t, exec.CommandContext(t.Context(), "pg_dump", "--no-owner", "--no-privileges", "--inserts", s.dsn))
		must(t, os.WriteFile(to.path(databaseFile), psqlCommand.ReplaceAll(dump, nil), 0o600))
		return
	}
	// A run keeps no running set, so a program writes one with the release's package, and kills itself.
	err := exec.CommandContext(t.Context(), released.buildProgram(t, "running"), to.path(runningFile)).Run()
	gomega.NewWithT(t).Expect(err).To(gomega.MatchError("signal: killed"))
}

// noteAnswers asks for all that the release may know of the jobs and batches, until its answers are steady.
func (s *scenario) noteAnswers(r *run, f *flow, ids []string) {
	// After a restart, jobs are blocked until the producer has given up on its earlier workers.
	for _, id := range ids {
		r.eventually(func() []byte { return r.call(f, http.MethodGet, jobPath(id)) }).ShouldNot(gomega.ContainSubstring("before a restart"))
	}
	paths := []string{"dead-letters", "audit"}
	for _, id := range ids {
		job := r.lookUp(f, id)
		paths = append(paths, jobPath(id), jobPath(id)+"/payload")
		switch job.State {
		case stored:
			f.Unfinished = append(f.Unfinished, id)
		case confirmed:
			paths = append(paths, jobPath(id)+"/result")
		case deadLettered:
			paths = append(paths, fmt.Sprintf("dead-letters/%d/payload", job.Sequence))
		}
	}
	if s.has(batches) {
		paths = append(paths, "batches")
		for _, b := range r.batches(f) {
			paths = append(paths, "batches/"+b.Name, "batches/"+b.Name+"/jobs?limit=1000", "batches/"+b.Name+"/results?limit=1000")
		}
	}
	gomega.NewWithT(s.t).Eventually(func() string {
		before := f.Answers
		f.Answers = map[string]any{}
		for _, path := range paths {
			// A release refuses the routes that it lacks, and those whose content the flow does not keep.
			if answer, err := r.answer(f, path); err == nil {
				f.Answers[path] = answer
			}
		}
		return cmp.Diff(projectOnto(f.Answers, before), projectOnto(f.Answers, f.Answers))
	}, 10*time.Minute, time.Second).Should(gomega.BeEmpty())
	if s.has(schedules) {
		f.Schedules = r.schedules(f)
	}
}

func (s *scenario) expectNothingOfThisMachine(archive sample) {
	home, err := os.UserHomeDir()
	must(s.t, err)
	private := []string{s.dir, home + "/", absolute(s.t, string(current)), postgrestest.Password, "PRIVATE KEY"}
	must(s.t, filepath.WalkDir(archive.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		for _, text := range private {
			if bytes.Contains(content, []byte(text)) {
				s.t.Errorf("%s contains %q", path, text)
			}
		}
		return err
	}))
}
