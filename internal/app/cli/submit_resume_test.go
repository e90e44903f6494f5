package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/testkit"
)

func TestSubmitResumesABatch(t *testing.T) {
	testkit.Long(t)
	s := startSteeredWith(t, strings.Replace(steeredFlow, "results: {}", "results: {}, deduplicationWindowSeconds: 1", 1))
	// forget waits until a repeat of a job is no longer recognised.
	forget := func(id string) {
		job := []client.Submission{{ID: id, Payload: []byte("witness")}}
		s.add(job...)
		s.Eventually(func() (client.SubmitCounts, error) {
			return s.flow.Submit(t.Context(), slices.Values(job), client.SubmitOptions{})
		}, "1m", "100ms").Should(gomega.Equal(client.SubmitCounts{New: 1}))
	}
	unfinished, complete := "submit jobs --lines "+s.file("unfinished", "a\nb\nhold\n"), "submit jobs --wait --lines "+s.file("complete", "c\nd\n")
	s.prints(complete, 0, `2 new`)
	const byField = "submit jobs --wait --id-field n --csv "
	s.prints(byField+s.file("monday", "n,day\n1,monday\n"), 0)
	shows, stop := s.background(unfinished + " --wait")
	shows("a\nb\n")
	s.Expect(stop()).To(gomega.Equal(exitSignal))
	shows(`repeat the command with --resume`)
	forget("witness")

	tuesday := byField + s.file("tuesday", "n,day\n1,tuesday\n")
	s.Expect(s.prints(tuesday+" --batch-id tuesday", 0)).NotTo(gomega.ContainSubstring("Warning"))
	s.prints(tuesday, 0, `Warning: .* overwritten .* --batch-id`)
	s.Expect(s.prints(tuesday+" --resume", 0)).NotTo(gomega.ContainSubstring("Warning"))

	s.prints(unfinished, 0, `Resuming batch`, `Skipped 2 rows`, `0 new, 3 known`)
	s.prints(complete+" --resume", 0, `Skipped 2 rows`, `(?ms)^c$.*^d$`, `0 new, 2 known`)
	s.prints(complete+" --resume "+s.file("added", "e\n"), 0, `no batch \w+ to resume.*\n.*--replace --batch-id NAME`, `Skipped 2 rows`, `1 new, 2 known`)
	s.prints(complete, 0, `(?s)will run again.*2 new, 0 known`)
	s.prints("batches cancel jobs --yes "+regexp.MustCompile(`Resuming batch (\w+)`).FindStringSubmatch(s.prints(unfinished, 0))[1], 0)
}

func TestSubmitStopsWhenItsBatchIsCancelled(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	for batch, rest := range map[string]string{"between": "two\n", "after": ""} {
		in, typed := io.Pipe()
		s.stdin = in
		var out strings.Builder
		code := make(chan int)
		go func() { code <- s.execute(t.Context(), &out, "submit jobs --lines --delay 1h --batch-id "+batch) }()
		fmt.Fprint(typed, "one\n")
		s.until("batches cancel jobs --yes "+batch, ``)
		fmt.Fprint(typed, rest)
		must(typed.Close())
		s.Expect(<-code).To(gomega.Equal(exitFailed))
		s.Expect(out.String()).To(gomega.ContainSubstring("was cancelled while this command ran"))
		s.Expect(s.flow.Batch(t.Context(), batch)).To(gomega.HaveField("Counts", client.BatchCounts{Cancelled: 1}))
		s.prints("submit jobs --wait --replace --lines --batch-id "+batch+" "+s.file("rows", "one\ntwo\n"), 0, `2 new, 0 known; 2 succeeded`)
	}
}

func TestReplacingByPositionRefusesRowsThatHaveMoved(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	const submit = "submit jobs --wait --lines --batch-id may "
	s.prints(submit+s.file("rows", "bad1\nb\nbad3\nd\n"), exitDeadLetters)
	for rows, message := range map[string]string{
		"a\nc\nb\nd\n": `job local\|may-2 differs`,
		"a\nc\n":       `job local\|may-2 differs`,
		"c\n":          `has 1 row, fewer than before`,
		"a\nb\nc\n":    `has 3 rows, fewer than before`,
	} {
		s.prints(submit+"--replace "+s.file("rows", rows), exitFailed, `nothing was replaced`, message, `--id-field`, `0 new, 0 known`)
	}
	s.prints(submit+"--resume "+s.file("rows", "new\nbad1\nb\nbad3\nd\n"), exitFailed, `nothing was submitted: .*may-2 differs`)
	s.stdin = strings.NewReader("a\nc\nb\nd\n")
	s.prints(submit+"--replace", exitFailed, `line 2: .* has succeeded`, `1 new, 0 known, 1 refused`, `--id-field`)
	s.prints(submit+"--replace "+s.file("rows", "a\nb\nc\nd\ne\n"), 0, `a\n(.*\n)?b\n(.*\n)?c\n`, `2 new, 3 known; 5 succeeded`)
	s.stdin = strings.NewReader("a\n")
	s.prints(submit+"--replace", 0, `Warning: standard input had fewer rows`)
}

func TestReplacingFindsTheFirstRunOrRefuses(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	const submit = "submit jobs --wait "
	first := s.file("a", "one")
	files := first + " " + s.file("b", "bad")
	s.prints(submit+files, exitDeadLetters)
	rows := "--csv " + s.file("rows", "n\nx\n")
	s.prints(submit+"--id-field n "+rows, 0)
	for _, other := range []string{first, first + " " + s.file("edited", "good"), "--source other " + files, "--no-batch " + files, rows} {
		s.prints(submit+"--replace "+other, exitUsage, `no batch matches`)
	}
	must(os.WriteFile(filepath.Join(s.results, "fixed"), nil, 0o600))
	s.prints(submit+"--replace "+files, 0, `1 new, 1 known; 2 succeeded`)

	later := "--lines " + s.file("later", "x\ny\n")
	name := regexp.MustCompile(`Batch (\w+)`).FindStringSubmatch(s.prints("submit jobs --delay 1h "+later, 0))[1]
	s.prints("batches cancel jobs --yes "+name, 0)
	s.prints(submit+later, exitDeadLetters, `cancelled jobs, repeat the command with --replace\.`)
	s.prints(submit+"--replace "+later, 0, `2 new, 0 known; 2 succeeded`)

	for name, advice := range map[string]string{"may": `may`, "2030/may": `2030/may`, "a;b": `'a;b'`} {
		s.prints(submit+first+" --batch-id "+name, 0)
		s.prints(submit+first+" --batch-id %app|"+name, exitUsage, `Give --batch-id `+advice)
	}
	s.prints(submit+first+" --batch-id %app|unused", 0, `1 new`)
	s.prints(submit+first+" --batch-id typo --replace", 0, `no batch typo, so rows .* run as new jobs`)
}

func TestAFileReplacesOnlyItsOwnJob(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	const submit = "submit jobs --wait --batch-id may "
	s.prints(submit+s.file("a", "bad1")+" "+s.file("b", "bad2"), exitDeadLetters)
	s.prints(submit+"--replace "+s.file("b", "two"), exitFailed, `nothing was replaced: .* job local\|may-1, which is of a file with another name`)
	s.prints(submit+"--replace "+s.file("a", "one")+" "+s.file("b", "two"), 0, `2 new, 0 known; 2 succeeded`)
}

func TestAHalfReadFileLeavesItsBatchOpen(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	out := s.prints("submit jobs --csv "+s.file("in.csv", "id,note\n1,ok\n2,\"two\nlines\" x\n3,ok\n"), exitFailed, `stays open`)
	advice := regexp.MustCompile(`--batch-id (\w+) --replace`).FindStringSubmatch(out)
	s.Expect(s.flow.Batch(t.Context(), advice[1])).To(gomega.HaveField("State", "open"))
	s.prints("submit jobs --wait "+advice[0]+" --csv "+s.file("in.csv", "id,note\n1,ok\n2,two\n3,ok\n"), 0, `2 new, 1 known`)
	s.Expect(s.flow.Batch(t.Context(), advice[1])).To(gomega.HaveField("State", "complete"))
}

func TestTheAdviceForALostResultRunsItsRowAgain(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredWith(t, strings.Replace(steeredFlow, "results: {}", "results: {maxResultBytes: 1024}", 1))
	submit := "submit jobs --wait " + s.file("large", strings.Repeat("x", 2000))
	advice := regexp.MustCompile(`--batch-id \w+`).FindString(s.prints(submit, exitFailed, `without a result`))
	s.prints(submit+" "+advice, exitFailed, `1 new, 0 known`)
}

func TestResultsAreNamedAfterTheirFiles(t *testing.T) {
	t.Parallel()
	s := startSteered(t)
	must(os.Mkdir(filepath.Join(s.dir, "sub"), 0o700))
	files := s.file("a.txt", "one") + " " + s.file("b.txt", "bad") + " " + s.file("sub/a.txt", "two")
	contents := func(dir string) map[string]string {
		found := map[string]string{}
		entries, err := os.ReadDir(dir)
		must(err)
		for _, entry := range entries {
			content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
			must(err)
			found[entry.Name()] = string(content)
		}
		return found
	}
	// A batch that has equal names without folders keeps them.
	_, err := s.flow.Submit(t.Context(), slices.Values([]client.Submission{
		{ID: "may-1", File: "a.txt", Payload: []byte("one"), ContentType: "text/plain; charset=utf-8"},
	}), client.SubmitOptions{Batch: "may"})
	must(err)
	for _, command := range []string{"submit jobs --wait --batch-id may " + files, "batches results jobs may"} {
		dir := filepath.Join(t.TempDir(), "out")
		for range 2 {
			s.prints(command+" --output-dir "+dir, exitDeadLetters, `b\.txt.* dead-lettered`, `named a~2\.txt`)
			s.Expect(contents(dir)).To(gomega.Equal(map[string]string{"a.txt": "one", "a~2.txt": "two"}))
		}
	}
	s.prints("batches results jobs may -o csv", exitDeadLetters, `id,state,result,error,file\n"local\|may-1",confirmed,one,,a\.txt\n`)

	june := "submit jobs --wait --batch-id june " + files
	for _, command := range []string{june, june, "batches results jobs june"} {
		dir := t.TempDir()
		s.prints(command+" --output-dir "+dir, exitDeadLetters)
		s.Expect(contents(filepath.Join(dir, filepath.Base(s.dir)))).To(gomega.Equal(map[string]string{"a.txt": "one"}))
		s.Expect(contents(filepath.Join(dir, "sub"))).To(gomega.Equal(map[string]string{"a.txt": "two"}))
	}
	s.prints("submit jobs --wait --batch-id july "+s.file("sub/a.txt", "bad")+" "+s.file("a.txt", "one"), exitDeadLetters)
	s.prints("submit jobs --wait --batch-id july --replace "+s.file("sub/a.txt", "fixed"), 0)
	s.prints("batches results jobs july -o csv", 0, `fixed,,sub/a\.txt`)

	dir := t.TempDir()
	must(os.WriteFile(filepath.Join(dir, "rows-1"), []byte("mine"), 0o600))
	for _, command := range []string{"submit jobs --wait --batch-id rows --lines " + s.file("rows", "x\ny\n"), "batches results jobs rows"} {
		s.prints(command+" --output-dir "+dir, exitFailed, `rows-1: that file exists`, `1 result could not be written`)
		s.Expect(contents(dir)).To(gomega.Equal(map[string]string{"rows-1": "mine", "rows-2": "y"}))
	}
	s.prints("batches results jobs rows -o csv", 0, `id,state,result,error\n`)
}
