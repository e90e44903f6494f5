//go:build unix

package launcher

import (
	"strings"
	"testing"

	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

func TestLogIsSentWhileTheCommandRunsAndBeforeItsOutcome(t *testing.T) {
	const limit = 64
	s := newSidecar(t)
	release := s.fifo("release")
	s.launch("sh", "-c", `echo first >&2; : >"$DIR/release"; cat >&2; echo result`)
	st := s.accept()
	flood := strings.Repeat("flood\n", 10_000) + "last"
	whole := "first\n" + flood
	st.deliver(&appv1.Delivery{Id: 1, MaxLogBytes: limit, Payload: []byte(flood)})
	st.expect(&appv1.AppFrame{Reports: []*appv1.Report{{DeliveryId: 1, Log: []byte("first\n"), LogOffset: new(int64)}}})
	release()
	for end := 0; end < len(whole); {
		reports := st.receive().GetReports()
		if len(reports) != 1 {
			t.Fatalf("the log ends after %d of %d bytes", end, len(whole))
		}
		offset := int(reports[0].GetLogOffset())
		text := string(reports[0].GetLog())
		if offset < end || len(text) > limit || !strings.HasPrefix(whole[offset:], text) {
			t.Fatalf("after %d bytes: %v", end, reports[0])
		}
		end = offset + len(text)
	}
	st.expect(confirmed(1, ""))
}
