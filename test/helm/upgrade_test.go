package helm

import (
	"strings"
	"testing"
)

func TestAnUpgradeWarnsIfTheDigestKeepsTheImage(t *testing.T) {
	old, next := "sha256:"+strings.Repeat("a", 64), "sha256:"+strings.Repeat("b", 64)
	image := func(tag, digest string) release {
		return odd.with(map[string]any{"image": map[string]any{"tag": tag, "digest": digest}})
	}
	for name, tc := range map[string]struct {
		from, to         release
		olderChart, want bool
	}{
		"new tag, reused digest":       {from: image("1", old), to: image("2", old), want: true},
		"new chart, reused digest":     {from: image("", old), to: image("", old), olderChart: true, want: true},
		"same chart, no tag":           {from: image("", old), to: image("", old)},
		"new digest":                   {from: image("1", old), to: image("2", next), olderChart: true},
		"cleared digest":               {from: image("1", old), to: image("2", "")},
		"installation without digests": {from: image("1", ""), to: image("1", "")},
	} {
		t.Run(name, func(t *testing.T) {
			live := ofKind(render(t, operator, tc.from), "Deployment")[0]
			if tc.olderChart {
				live.SetLabels(map[string]string{"app.kubernetes.io/version": "0.0.1"})
			}
			tc.to.upgrade = true
			_, notes, err := inCluster(t, tc.to, "", "", live)
			if err != nil || strings.Contains(notes, "image did not change") != tc.want {
				t.Errorf("error %v, want a warning: %t, notes:\n%s", err, tc.want, notes)
			}
		})
	}
}
