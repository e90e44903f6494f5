//go:build unix

package launcher

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/workpulling/workpulling/internal/testkit"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

// envMainSocket makes the test's program a launcher for that socket.
const envMainSocket = "LAUNCHER_TEST_SOCKET"

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == HelperName {
		os.Exit(Helper(os.Args[1:]))
	}
	if socket := os.Getenv(envMainSocket); socket != "" {
		os.Exit(Main(socket, os.Args[1:]))
	}
	goleak.VerifyTestMain(m)
}

// sidecar hands each stream of a launcher to the test.
type sidecar struct {
	appv1.UnimplementedWorkerServer
	t       *testing.T
	socket  string
	streams chan *stream
}

type stream struct {
	t    *testing.T
	wire appv1.Worker_WorkServer
	end  context.CancelFunc
}

func newSidecar(t *testing.T) *sidecar {
	t.Helper()
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("needs a shell")
	}
	dir := testkit.SocketDir(t)
	s := &sidecar{t: t, socket: filepath.Join(dir, "s"), streams: make(chan *stream)}
	listener, err := net.Listen("unix", s.socket)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	appv1.RegisterWorkerServer(server, s)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return s
}

func (s *sidecar) Work(wire appv1.Worker_WorkServer) error {
	ctx, end := context.WithCancel(wire.Context())
	defer end()
	select {
	case s.streams <- &stream{s.t, wire, end}:
		select {
		case <-ctx.Done():
		case <-s.t.Context().Done():
		}
	case <-s.t.Context().Done():
	}
	return nil
}

func (s *sidecar) accept() *stream {
	st := <-s.streams
	hello := st.receive()
	if hello.GetHello().GetVersion() != 1 || !hello.GetEarlierEnded() || !slices.Contains(hello.GetHello().GetCapabilities(), "cancel") {
		s.t.Fatalf("first frame: %v", hello)
	}
	return st
}

// launch runs a launcher. stop cancels it, and wait returns its log once it has ended.
func (s *sidecar) launch(argv ...string) (stop func(), wait func() string) {
	ctx, stop := context.WithCancel(s.t.Context())
	var log bytes.Buffer
	done := make(chan struct{})
	go func() {
		defer close(done)
		environ := []string{"PATH=" + os.Getenv("PATH"), "DIR=" + filepath.Dir(s.socket), "GORACE=atexit_sleep_ms=0"}
		if err := Run(ctx, Options{Socket: s.socket, Argv: argv, Environ: environ, Log: &log}); err != nil {
			s.t.Error(err)
		}
	}()
	s.t.Cleanup(func() { <-done })
	return stop, func() string { <-done; return log.String() }
}

// fifo returns a function that opens $DIR/name, which blocks until a command opens it for writing.
// Reading it to the end waits until every process that holds it has ended.
func (s *sidecar) fifo(name string) (open func() *os.File) {
	path := filepath.Join(filepath.Dir(s.socket), name)
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		s.t.Fatal(err)
	}
	return func() *os.File {
		file, err := os.Open(path)
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(func() { file.Close() })
		return file
	}
}

func (st *stream) send(frame *appv1.SidecarFrame) {
	if err := st.wire.Send(frame); err != nil {
		st.t.Fatal(err)
	}
}

func (st *stream) deliver(deliveries ...*appv1.Delivery) {
	st.send(&appv1.SidecarFrame{Deliveries: deliveries})
}

func (st *stream) receive() *appv1.AppFrame {
	frame, err := st.wire.Recv()
	if err != nil {
		st.t.Fatal(err)
	}
	return frame
}

func (st *stream) expect(want *appv1.AppFrame) {
	st.t.Helper()
	if got := st.receive(); !proto.Equal(want, got) { // cmp takes seconds for a mebibyte
		st.t.Fatalf("frame (-want +got):\n%s", cmp.Diff(want, got, protocmp.Transform()))
	}
}

func outcome(o *appv1.Outcome) *appv1.AppFrame { return &appv1.AppFrame{Outcomes: []*appv1.Outcome{o}} }

func confirmed(id uint64, text string) *appv1.AppFrame {
	o := &appv1.Outcome{DeliveryId: id, Result: appv1.Result_RESULT_CONFIRMED}
	if text != "" {
		o.Output, o.OutputSize, o.OutputContentType = []byte(text), int64(len(text)), plainText
	}
	return outcome(o)
}

func failed(result appv1.Result, reason, stderr string, size int) *appv1.AppFrame {
	o := &appv1.Outcome{DeliveryId: 1, Result: result, Reason: reason}
	if stderr != "" {
		o.Output, o.OutputSize, o.OutputContentType = []byte(stderr), int64(size), plainText
	}
	return outcome(o)
}

const nack = appv1.Result_RESULT_NACK

func TestExitAndOutputBecomeTheOutcome(t *testing.T) {
	large := strings.Repeat("x", 1<<20)
	for name, tc := range map[string]struct {
		script, payload string
		limit           uint32
		want            *appv1.AppFrame
	}{
		"result":              {"cat", "$(echo hi)", 10, confirmed(1, "$(echo hi)")},
		"large result":        {"cat", large, 1 << 20, confirmed(1, large)},
		"oversized result":    {"cat", large, 10, outcome(&appv1.Outcome{DeliveryId: 1, Result: appv1.Result_RESULT_CONFIRMED, OutputSize: 1 << 20})},
		"results are off":     {"cat", "text", 0, confirmed(1, "")},
		"payload is not read": {"true", large, 10, confirmed(1, "")},
		"failure":             {"echo out; exit 3", "", 10, failed(nack, "the command exited with code 3", "", 0)},
		"signal":              {"kill -9 $$", "", 10, failed(nack, "the command was ended by signal 9 (killed)", "", 0)},
		"rejection":           {"cat >&2; exit 65", "a\nb\x1b\xff\n", 0, failed(appv1.Result_RESULT_REJECT, "the command exited with code 65; response: b \uFFFD", "a\nb\x1b\xff\n", 6)},
		"input is a file":     {"test -f /dev/stdin && cat /dev/stdin", "text", 10, confirmed(1, "text")},
		"later try": {"workpulling-job retry-after 90", "", 0, outcome(&appv1.Outcome{
			DeliveryId: 1, Result: appv1.Result_RESULT_DELAY, RetryAfterMilliseconds: 90_000,
			Reason: "the command exited with code 75 and asked for a later try",
		})},
		"new worker": {"workpulling-job replace-worker && exit 3", "", 0, outcome(&appv1.Outcome{
			DeliveryId: 1, Result: nack, Reason: "the command exited with code 3", ReplaceWorker: true,
		})},
		"75 alone fails":     {"exit 75", "", 0, failed(nack, "the command exited with code 75", "", 0)},
		"later, then 0":      {"workpulling-job retry-after 90; exit 0", "", 0, confirmed(1, "")},
		"later, then 65":     {"workpulling-job retry-after 90; exit 65", "", 0, failed(appv1.Result_RESULT_REJECT, "the command exited with code 65", "", 0)},
		"later, then signal": {"workpulling-job retry-after 90; kill -9 $$", "", 0, failed(nack, "the command was ended by signal 9 (killed)", "", 0)},
		"long standard error": {
			"cat >&2; exit 1", large + "\nend", 0,
			failed(nack, "the command exited with code 1; response: end", large[:1020]+"\nend", len(large)+4),
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSidecar(t)
			s.launch("sh", "-c", tc.script)
			st := s.accept()
			st.deliver(&appv1.Delivery{Id: 1, Payload: []byte(tc.payload), MaxResultBytes: tc.limit})
			st.expect(tc.want)
		})
	}
}

func TestStopEndsTheProcessGroup(t *testing.T) {
	const started = `exec 3>"$DIR/started"`
	for name, tc := range map[string]struct {
		script  string
		reason  appv1.CancelReason
		timeout int64
		want    *appv1.AppFrame
	}{
		"timeout": {
			started + "; exec sleep 600", appv1.CancelReason_CANCEL_REASON_TIMEOUT, 0,
			failed(nack, "the job timed out, and the command was ended by signal 15 (terminated)", "", 0),
		},
		"SIGTERM is ignored": {
			"trap '' TERM; " + started + "; sleep 600 & sleep 600", appv1.CancelReason_CANCEL_REASON_REQUESTED, 20,
			failed(nack, "the job was cancelled, and the command was ended by signal 9 (killed)", "", 0),
		},
		"exit code 65 does not reject": {
			"trap 'exit 65' TERM; " + started + "; while :; do sleep 0.01; done 2>/dev/null", appv1.CancelReason_CANCEL_REASON_TIMEOUT, 0,
			failed(nack, "the job timed out, and the command exited with code 65", "", 0),
		},
		"a later try is not granted": {
			"workpulling-job retry-after 1; trap 'exit 75' TERM; " + started + "; while :; do sleep 0.01; done 2>/dev/null",
			appv1.CancelReason_CANCEL_REASON_TIMEOUT, 0,
			failed(nack, "the job timed out, and the command exited with code 75", "", 0),
		},
		"success stands": {
			"trap 'exit 0' TERM; " + started + "; while :; do sleep 0.01; done", appv1.CancelReason_CANCEL_REASON_REQUESTED, 0,
			confirmed(1, ""),
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSidecar(t)
			open := s.fifo("started")
			s.launch("sh", "-c", tc.script)
			st := s.accept()
			st.deliver(&appv1.Delivery{Id: 1, TimeoutMilliseconds: tc.timeout})
			group := open()
			st.send(&appv1.SidecarFrame{Cancellations: []*appv1.Cancellation{{DeliveryId: 1, Reason: tc.reason}}})
			st.expect(tc.want)
			_, _ = io.ReadAll(group)
		})
	}
}

func TestChildrenThatHoldThePipesCannotHangAJob(t *testing.T) {
	s := newSidecar(t)
	open := s.fifo("group")
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("needs bash")
	}
	// With job control, the second child has a process group of its own.
	s.launch("bash", "-c", `sleep 600 3>"$DIR/group" & read -r _ <"$DIR/go"; set -m; sleep 600 & printf %s $!`)
	s.fifo("go")
	st := s.accept()
	st.deliver(&appv1.Delivery{Id: 1, TimeoutMilliseconds: 20, MaxResultBytes: 100})
	group := open()
	if err := os.WriteFile(filepath.Join(filepath.Dir(s.socket), "go"), []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := st.receive().GetOutcomes()[0]
	escaped, err := strconv.Atoi(string(got.GetOutput()))
	if err != nil || got.GetResult() != appv1.Result_RESULT_CONFIRMED {
		t.Fatalf("outcome: %v", got)
	}
	if err := syscall.Kill(escaped, syscall.SIGKILL); err != nil {
		t.Errorf("the child did not leave the group: %v", err)
	}
	_, _ = io.ReadAll(group)
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestUnreadOutputIsKeptWhenAPipeIsAbandoned(t *testing.T) {
	var to bytes.Buffer
	entered, release := make(chan struct{}), make(chan struct{})
	p, err := newPipe(writerFunc(func(p []byte) (int, error) {
		if to.Len() == 0 {
			close(entered)
			<-release
		}
		return to.Write(p)
	}))
	if err != nil {
		t.Fatal(err)
	}
	_, _ = p.writer.WriteString("a")
	<-entered
	_, _ = p.writer.WriteString("b")
	if err := p.reader.SetReadDeadline(longAgo); err != nil {
		t.Fatal(err)
	}
	close(release)
	p.finish()
	if got := to.String(); got != "ab" {
		t.Errorf("output = %q", got)
	}
}

func TestALostSidecarEndsCommandsBeforeTheNextStream(t *testing.T) {
	s := newSidecar(t)
	open := s.fifo("started")
	s.launch("sh", "-c", `trap '' TERM; echo $$ >"$DIR/started"; exec sleep 600`)
	st := s.accept()
	st.deliver(&appv1.Delivery{Id: 1, TimeoutMilliseconds: 600})
	text, _ := io.ReadAll(open())
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	st.end()
	s.accept()
	if syscall.Kill(pid, 0) == nil {
		t.Error("the command is still running")
	}
}

func TestJobsRunConcurrentlyAndFinishAfterSIGTERM(t *testing.T) {
	s := newSidecar(t)
	started, open := s.fifo("started1"), s.fifo("1")
	stop, wait := s.launch("sh", "-c", `trap '' TERM; printf 'one\rtwo' >&2; echo >"$DIR/started$WORKPULLING_MESSAGE_ID"; echo >"$DIR/$WORKPULLING_MESSAGE_ID"`)
	st := s.accept()
	st.deliver(&appv1.Delivery{Id: 1, MessageId: "1"}, &appv1.Delivery{Id: 2, MessageId: "2"})
	st.expect(confirmed(2, ""))
	started()
	stop()
	st.expect(&appv1.AppFrame{Leaving: true})
	open()
	st.expect(confirmed(1, ""))
	st.end()
	log := wait()
	for _, line := range []string{"[1] one\n", "[1] two\n", "[2] one\n", "[2] two\n"} {
		if !strings.Contains(log, line) {
			t.Errorf("the log lacks %q:\n%s", line, log)
		}
	}
}

func TestHelperReportsAndKeepsCheckpoints(t *testing.T) {
	s := newSidecar(t)
	s.launch("sh", "-ec", `
		workpulling-job load-checkpoint
		workpulling-job progress 12.5 "$(printf 'a\377')" b
		workpulling-job extend 2m
		printf first | workpulling-job save-checkpoint
		printf new | workpulling-job save-checkpoint --no-wait
		workpulling-job save-checkpoint </dev/null 2>&1 || workpulling-job load-checkpoint
		WORKPULLING_JOB_TOKEN=other workpulling-job load-checkpoint 2>&1 || true`)
	st := s.accept()
	st.deliver(&appv1.Delivery{Id: 1, Checkpoint: []byte("old"), MaxResultBytes: 1000})
	expect := func(report *appv1.Report) {
		report.DeliveryId = 1
		st.expect(&appv1.AppFrame{Reports: []*appv1.Report{report}})
	}
	expect(&appv1.Report{Progress: &appv1.Progress{Percent: 12.5, Message: "a\uFFFD b"}})
	expect(&appv1.Report{ExtendTimeoutMilliseconds: 120_000})
	expect(&appv1.Report{Checkpoint: []byte("first")})
	st.send(&appv1.SidecarFrame{CheckpointReplies: []*appv1.CheckpointReply{{DeliveryId: 1}}})
	expect(&appv1.Report{Checkpoint: []byte("new"), CheckpointNoWait: true})
	st.send(&appv1.SidecarFrame{CheckpointReplies: []*appv1.CheckpointReply{{DeliveryId: 1, Code: "pending"}}})
	expect(&appv1.Report{Checkpoint: []byte{}})
	st.send(&appv1.SidecarFrame{CheckpointReplies: []*appv1.CheckpointReply{{DeliveryId: 1, Code: "fenced", Text: "moved"}}})
	st.expect(confirmed(1, "old"+"workpulling-job: the checkpoint was refused (fenced): moved\n"+"new"+"workpulling-job: the job has ended\n"))
}

func TestAProgramThatCannotStartIsNamed(t *testing.T) {
	dir := t.TempDir()
	write := func(name, content string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for program, want := range map[string]string{
		"no-such-program":            "is not an executable file in PATH",
		filepath.Join(dir, "absent"): "does not exist",
		dir:                          "is not executable",
		write("plain", "", 0o600):    "is not executable",
		write("script", "#!/no/such/shell\n", 0o700): "needs an interpreter or a dynamic loader that does not exist",
	} {
		if err := Run(t.Context(), Options{Argv: []string{program}}); err == nil || !strings.Contains(err.Error(), strconv.Quote(program)+" "+want) {
			t.Errorf("%s: got %v, want %q", program, err, want)
		}
	}
	program, s := write("text", "echo\n", 0o700), newSidecar(t)
	s.launch(program)
	st := s.accept()
	st.deliver(&appv1.Delivery{Id: 1})
	st.expect(failed(nack, "the program "+strconv.Quote(program)+" is neither a binary for this machine nor a script that starts with #!", "", 0))
}
