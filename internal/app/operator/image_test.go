package operator

import "testing"

func TestTheBuiltSidecarImageIsUsedOnlyWhereItWasPublished(t *testing.T) {
	const home, built = "r.invalid:5000/w", "r.invalid:5000/w@sha256:51de"
	for name, tc := range map[string]struct{ own, runtime, built, flag, want string }{
		"by tag":             {home + ":1", home + ":1", built, "", built},
		"by digest":          {home + "@sha256:0", home + "@sha256:0", built, "", built},
		"by both":            {home + ":1@sha256:0", home + ":1@sha256:0", built, "", built},
		"local archive":      {"w/w:dev", "w/w:dev", "w/w:sidecar-1", "", "w/w:sidecar-1"},
		"mirror":             {"m.invalid/w:1", "m.invalid/w:1", built, "", "m.invalid/w:1"},
		"mirror on one host": {"r.invalid:5001/w", "r.invalid:5001/w", built, "", "r.invalid:5001/w"},
		"mirror of both":     {"m.invalid/w:1", "m.invalid/w:1", built, "m.invalid/w:s", "m.invalid/w:s"},
		"the flag wins":      {home + ":1", home + ":1", built, home + ":s", home + ":s"},
		"another runtime":    {home + ":2", home + ":1", built, "", home + ":1"},
		"older manifests":    {"", home + ":1", built, "", home + ":1"},
		"Dockerfile":         {home + ":1", home + ":1", "", "", home + ":1"},
	} {
		options := Options{OwnImage: tc.own, RuntimeImage: tc.runtime, BuiltSidecarImage: tc.built, SidecarImage: tc.flag}
		if got := options.sidecarImage(); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
