package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/onsi/gomega"
	"github.com/onsi/gomega/gbytes"

	"github.com/workpulling/workpulling/client"
)

// file writes a file, and returns its path.
func (s *steered) file(name, content string) string {
	path := filepath.Join(s.dir, name)
	must(os.WriteFile(path, []byte(content), 0o600))
	return path
}

func TestSubmit(t *testing.T) {
	s := startSteered(t)
	step := func(name string, run func()) {
		t.Log(name)
		run()
	}
	step("equal rows are two jobs, and a rerun adds none", func() {
		rows := s.file("rows.csv", "Orders;\r\n\r\nid;item\r\n1;tea\r\n1;tea\r\n2;rice\r\n")
		s.prints("submit jobs --wait --csv "+rows, 0, `(?m)^(\{"id":"1","item":"tea"\}\n){2}\{"id":"2","item":"rice"\}\n3 new, 0 known; 3 succeeded`)
		s.prints("submit jobs --csv "+rows, 0, `0 new, 3 known`)
		s.prints("submit jobs -o json --csv "+rows, 0, `"line":6,"id":"local\|\w{16}-3","state":"confirmed","new":false`, `\{"summary":\{"new":0,"known":3,"refused":0,"batch":"%app\|\w{16}"\}\}\n$`)
	})
	step("equal files are two jobs", func() {
		files := s.file("a", "same") + " " + s.file("b", "same")
		s.prints("submit jobs --wait "+files, 0, `b has the same content`, `same\nsame\n2 new`)
		s.prints("submit jobs "+files, 0, `0 new, 2 known`)
		s.prints("submit jobs "+s.file("empty", ""), exitFailed, `empty: it is empty`, `0 new, 0 known, 1 refused`)
		s.prints("submit jobs "+s.file("huge", strings.Repeat("x", 16<<20+1)), exitFailed, `huge: it is larger than 16 MiB.*; use --lines or --csv`)
	})
	step("a file, its lines and its rows are different batches", func() {
		file := s.file("forgot.csv", "a,b\n1,2\n3,4\n")
		s.prints("submit jobs "+file, 0, `add --csv`, `1 new, 0 known\.`)
		s.prints("submit jobs --lines "+file, 0, `3 new, 0 known\.`)
		s.prints("submit jobs --csv "+file, 0, `2 new, 0 known\.`)
	})
	step("an ambiguous file stores nothing", func() {
		const text = "a\tb,c\nx\ty,z\n"
		s.prints("submit jobs --csv "+s.file("two.csv", text), exitFailed, `--delimiter`, `0 new, 0 known`)
		s.prints("submit jobs --wait --csv "+s.file("two.TSV", text), 0, `\{"a":"x","b,c":"y,z"\}`)
		s.prints("submit jobs --no-header --csv "+s.file("two.TSV", text), 0, `2 new, 0 known`)
		s.prints("submit jobs --csv "+s.file("tags.csv", "tags\na;b\nc;d\n"), exitFailed, `--header-line`, `0 new, 0 known`)
	})
	step("ids and payloads are those of the last release", func() {
		for _, c := range []struct{ flag, text, lastID, payload string }{
			{"--csv", "id,note\n1,\"a, \"\"b\"\"\nc\"\n", "0cc15445c7fe6487-1", `{"id":"1","note":"a, \"b\"\nc"}`},
			{"--csv", "Prices;\r\n;\r\nitem;price\r\ntea;1,5\r\n\r\nrice;2,5\r\n", "7005da8c60d61d32-2", `{"item":"rice","price":"2,5"}`},
			{"--csv", "Orders\nid\titem\n1\t\"tea\"\n2\trice\n", "f0e31b7049a2d619-2", `{"id":"2","item":"rice"}`},
			{"--csv", "name\nx;y\nz\nw\n", "a89b152f097d9bb6-3", `{"name":"w"}`},
			{"--lines", "{\"a\": 1}\n\n{\"a\": 2}\n", "def5c1b985031827-2", `{"a": 2}`},
		} {
			s.prints("submit jobs --wait "+c.flag+" "+s.file("golden", c.text), 0, `local\|`+c.lastID+`\n`, regexp.QuoteMeta(c.payload))
		}
	})
	step("a file is not taken for the flow", func() {
		s.prints("submit --csv "+s.file("orders.csv", "a\n1\n"), exitUsage, `name the flow first`)
	})
	step("an expiry in the past is pointed out", func() {
		s.prints("submit jobs --expires 2020-01-01T00:00:00Z "+s.file("late", "late"), 0, `has passed`)
	})
	step("a corrected row is added alone", func() {
		out := s.prints("submit jobs --csv "+s.file("bad.csv", "a,b\n1,\"x\n2,y\n"), exitFailed, `bad.csv, line 2: a quoted cell`, `1 new, 0 known, 1 refused`)
		batch := regexp.MustCompile(`--batch-id \w+`).FindString(out)
		s.prints("submit jobs "+batch+" --csv "+s.file("bad.csv", "a,b\n1,x\n2,y\n"), 0, `1 new, 1 known`)
		s.prints("submit jobs "+batch+" --csv "+s.file("bad.csv", "a,b\n1,x\n2,z\n"), exitFailed, `line 3: .* other content`, `0 new, 1 known, 1 refused`)
	})
	step("a row that the flow refuses does not hide the next", func() {
		s.prints("submit jobs --lines "+s.file("large", strings.Repeat("x", 3<<20)+"\nsmall\n"), exitFailed, `large, line 1: `, `1 new, 0 known, 1 refused`)
	})
	step("fields give ids and keys", func() {
		rows := s.file("ids.csv", "id,k\nx,1\nx,1\nx,2\n,3\n")
		s.prints("submit jobs --id-field id --key-field k --delay 1h --priority low --csv "+rows, exitFailed,
			`line 3: an earlier row has the same id and content`, `line 4: .* same id, and other content`, `line 5: the field "id"`, `1 new, 1 known, 2 refused`)
		job, err := s.flow.Job(t.Context(), "x")
		s.Expect([]string{job.Key, job.Priority, job.Phase}, err).To(gomega.Equal([]string{"1", "low", "scheduled"}))
	})
	step("one field of each line is the payload", func() {
		lines := s.file("batch", `{"id": "q1", "body": {"seed":  9223372036854775807}, "n": 1.50}`+"\n"+`{"id": "q2", "n": 2}`)
		s.prints("submit jobs --lines --id-field id --payload-field body --wait "+lines, exitFailed,
			`(?m)^\{"seed":  9223372036854775807\}$`, `line 2: the line has no field "body"`, `local\|q1`)
		s.prints("submit jobs --lines --payload-field n --wait -o csv "+lines, 0, `""q1"".*,confirmed,1\.50,`, `2 new`)
		s.prints("submit jobs --lines --payload-field id "+lines, 0, `2 new`)
		s.prints("submit jobs --csv --payload-field body "+lines, exitUsage, `needs --lines`)
	})
	step("a job with a type shows it, and takes any JSON value", func() {
		for i, flags := range []string{"", "--lines "} {
			s.prints(fmt.Sprint("submit jobs --type größe --delay 1h --batch-id typed", i, " ", flags, s.file("value", `"ana"`)), 0, `1 new`)
			s.prints(fmt.Sprintf("jobs get jobs typed%d-1", i), 0, `Type: +größe\n`)
			s.Expect(s.flow.Payload(t.Context(), fmt.Sprintf("typed%d-1", i))).To(gomega.HaveField("ContentType", "application/json"))
		}
		s.Expect(s.flow.Job(t.Context(), "x")).To(gomega.HaveField("Type", ""))
		text := s.file("text", "{}\n{}\n")
		s.prints("submit jobs --type a "+text, 0, `text is not JSON`, `1 new`)
		s.prints("submit jobs --type b "+text, 0, `1 new`)
	})
	step("a pipe has a random batch id", func() {
		pipe := filepath.Join(s.dir, "pipe")
		must(syscall.Mkfifo(pipe, 0o600))
		for range 2 {
			go func() { must(os.WriteFile(pipe, []byte("piped\n"), 0o600)) }()
			s.prints("submit jobs --lines "+pipe, 0, `batch id is random`, `1 new, 0 known`)
		}
	})
	step("a failed job sets the exit code", func() {
		s.stdin = strings.NewReader("bad luck\ngood\n")
		s.prints("submit jobs --lines --wait", exitDeadLetters, `standard input, line 1: job \S+ is dead-lettered: bad luck; the command exited with code 65\ngood\n`, `1 succeeded; 1 failed`)
	})
	step("a known job that will not run is pointed out", func() {
		rows := s.file("ended", "bad row\n")
		s.prints("submit jobs --wait --batch-id dead --lines "+rows, exitDeadLetters)
		s.prints("submit jobs --batch-id dead --lines "+rows, 0, `line 1: job \S+ is known and will not run: it is dead-lettered`, `--batch-id dead --replace`)
		s.prints("dead-letters drop jobs dead-1 --yes", 0)
		s.prints("submit jobs --wait --batch-id dead --lines "+rows, exitDeadLetters, `is dropped`, `--batch-id dead --replace`)
	})
	step("--replace runs only the corrected rows", func() {
		out := s.prints("submit jobs --wait --lines "+s.file("typo", "first\nbad second\nthird\n"), exitDeadLetters, `2 succeeded; 1 failed`)
		again := "submit jobs --wait " + regexp.MustCompile(`--batch-id \w+ --replace`).FindString(out) + " --lines "
		s.prints(again+s.file("typo", "first\nsecond\nthird\n"), 0, `first\nsecond\nthird\n1 new, 2 known; 3 succeeded`)
		s.prints(again+s.file("typo", "first\nsecond\nthird\n"), 0, `0 new, 3 known; 3 succeeded`)
		s.prints(again+s.file("typo", "first\nsecond\n3rd\n"), exitFailed, `nothing was replaced: .*-3 differs`, `0 new, 0 known`)
	})
	step("a waiting command does not take a replacement's result for its own", func() {
		shows, stop := s.background("submit jobs --wait -o csv --batch-id moved --delay 1h --lines " + s.file("before", "old\n"))
		s.Eventually(func() (client.Job, error) { return s.flow.Job(t.Context(), "moved-1") }, "1m").ShouldNot(gomega.BeZero())
		s.prints("jobs cancel jobs --id-prefix moved- --yes", 0, `must include the source`)
		s.prints("submit jobs --wait --batch-id moved --replace --lines "+s.file("after", "new\n"), 0, `new\n1 new`)
		shows(`old,cancelled,,"a later job with its id has replaced it"`)
		stop()
	})
	step("--replace does not let a row replace an earlier row", func() {
		s.prints("submit jobs --replace --id-field id --delay 1h --csv "+s.file("twice.csv", "id,n\ntwice,1\ntwice,2\n"), exitFailed,
			`line 3: an earlier row has the same id`, `1 new, 0 known, 1 refused`)
		s.prints("jobs payload jobs twice", 0, `"n":"1"`)
	})
	step("refused rows keep their place in the output", func() {
		first, second := s.file("first.csv", "a,state\n1,x\n2\n3,z\n"), s.file("second.csv", "b;a\n=b;-4\n")
		s.prints("submit jobs --wait -o csv --csv "+first+" "+second, exitFailed,
			`(?ms)a,input_state,b,state,result,error\n1,x,,confirmed,"\{""a"":""1"",""state"":""x""\}",$.*^2,,,refused,,"\S+, line 3: .*^3,z,,confirmed,.*^-4,,'=b,confirmed,`)
		s.prints("submit jobs -o json --csv "+first, exitFailed, `(?s)"line":2,.*"line":3,.*"line":4,`)
		s.prints("submit jobs -o csv --csv - "+first, exitUsage, `save it to a file`)
	})
	step("a slow row hides no later outcome, also from an interrupted command", func() {
		shows, stop := s.background("submit jobs --wait -o csv --lines " + s.file("slow", "hold\nworse\n"))
		shows(`slow, line 2: job \S+ is dead-lettered`)
		s.Expect(stop()).To(gomega.Equal(exitSignal))
		shows(`input,state,result,error\nhold,stored,,"the command stopped[^\n]*\nworse,dead-lettered,,"the command exited with code 9"\n`)
		s.Expect(s.flow.CancelJobs(t.Context(), client.JobFilter{State: "running"}, "")).Error().NotTo(gomega.HaveOccurred())
	})
	step("an interrupted stream continues", func() {
		in, typed := io.Pipe()
		defer typed.Close()
		s.stdin = in
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		out, code := gbytes.NewBuffer(), make(chan int)
		go func() { code <- s.execute(ctx, out, "submit jobs --lines --wait") }()
		fmt.Fprint(typed, "one\ntwo\n")
		s.Eventually(out, "1m").Should(gbytes.Say("one\ntwo\n"))
		interrupt()
		s.Expect(<-code).To(gomega.Equal(exitSignal))
		s.Expect(out).To(gbytes.Say(`2 new, 0 known`))
		s.stdin = strings.NewReader("one\ntwo\nthree\n")
		s.prints("submit jobs --lines "+regexp.MustCompile(`--batch-id \w+`).FindString(string(out.Contents())), 0, `1 new, 2 known`)
	})
	step("an error still has counts", func() {
		s.prints("submit nothing "+s.file("a", "a"), exitNotFound, `0 new, 0 known`)
	})
	step("a terminal gets no control characters", func() {
		onTerminal(t)
		s.stdin = strings.NewReader(hostileBytes)
		s.Expect(rawControl.FindString(s.prints("submit jobs --wait -q --batch-id "+hostileName, 0, `title`))).To(gomega.BeEmpty())
	})
}

func TestSubmitRefusesWrongFlagsBeforeItReads(t *testing.T) {
	s := &steered{WithT: gomega.NewWithT(t), bench: &bench{t: t}, data: t.TempDir()}
	for flags, message := range map[string]string{
		"--lines --csv":           "exclude each other",
		"--id-field id":           "need --lines or --csv",
		"--replace":               "needs the --batch-id",
		"--resume":                "needs the --batch-id",
		"--resume --no-batch":     "exclude each other",
		"--output-dir out":        "needs --wait",
		"--batch-id=":             "--batch-id is empty",
		"--priority urgent":       "--priority",
		"--delay 2h --expires 1h": "--expires",
		"--not-before tomorrow":   "--not-before",
		"--csv --delimiter ab":    "one character",
		"--csv --encoding none":   "not known",
		"--no-header":             "need --csv",
		"--csv --quotes single":   "csv or none",
		"missing.csv":             "cannot read missing.csv",
		".":                       "is a directory",
		"- -":                     "only once",
	} {
		s.prints("submit jobs "+flags, exitUsage, message)
	}
}
