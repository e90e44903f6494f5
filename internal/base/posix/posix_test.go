package posix

import (
	"errors"
	"strings"
	"testing"
)

func TestOnlyWindowsRefusesAndNamesTheFeature(t *testing.T) {
	for system, refused := range map[string]bool{"linux": false, "darwin": false, "windows": true} {
		err := requireOn(system, "a Local queue")
		if errors.Is(err, errors.ErrUnsupported) != refused || refused && !strings.Contains(err.Error(), "a Local queue") {
			t.Errorf("on %s: %v", system, err)
		}
	}
}
