//go:build unix

package launcher

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

func TestTheFFmpegExampleReadsM4AAndNoPlaylist(t *testing.T) {
	if _, err := exec.LookPath("ffmpeg"); err != nil {
		t.Skip("needs FFmpeg")
	}
	read := func(path string) []byte {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return content
	}
	var pool struct {
		Spec struct {
			Handler struct{ Command struct{ Argv []string } }
		}
	}
	_, manifest, _ := bytes.Cut(read("../../../examples/ffmpeg/flow.yaml"), []byte("\n---\n"))
	if err := yaml.Unmarshal(manifest, &pool); err != nil {
		t.Fatal(err)
	}
	indexLast, indexFirst := filepath.Join(t.TempDir(), "a.m4a"), filepath.Join(t.TempDir(), "b.m4a")
	generate := exec.Command("ffmpeg", "-f", "lavfi", "-i", "sine=duration=15", indexLast, "-movflags", "faststart", indexFirst)
	if out, err := generate.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s := newSidecar(t)
	s.launch(pool.Spec.Handler.Command.Argv...)
	st := s.accept()
	run := func(payload []byte) *appv1.Outcome {
		st.deliver(&appv1.Delivery{Id: 1, Payload: payload, MaxResultBytes: 1 << 20})
		return st.receive().GetOutcomes()[0]
	}
	if got := run(read(indexLast)); got.GetResult() != appv1.Result_RESULT_CONFIRMED || got.GetOutputSize() < 30_000 {
		t.Errorf("m4a: %v with %d bytes: %s", got.GetResult(), got.GetOutputSize(), got.GetReason())
	}
	if got := run(read(indexFirst)[:30_000]).GetResult(); got != nack {
		t.Errorf("truncated m4a: %v", got)
	}
	for _, playlist := range []string{
		"#EXTM3U\n#EXT-X-TARGETDURATION:15\n#EXTINF:15,\n" + indexFirst + "\n#EXT-X-ENDLIST\n",
		"ffconcat version 1.0\nfile a.m4a\n",
	} {
		got := run([]byte(playlist))
		// Newer versions of FFmpeg do not recognize HLS without a file extension.
		said := string(got.GetOutput())
		if got.GetResult() != nack || !strings.Contains(said, "Format not on whitelist") && !strings.Contains(said, "Not detecting") {
			t.Errorf("%q: %v: %.200q", playlist, got.GetResult(), said)
		}
	}
}
