package promises

import (
	"os"
	"strings"
	"testing"
)

const (
	manualPage    = "../../docs/reference/reliability.md"
	manualSection = "## Promises about jobs"
)

// Each item of the manual's lists begins with a promise, and may go on with its exceptions.
func TestTheManualMakesThePromisesThatAreChecked(t *testing.T) {
	page, err := os.ReadFile(manualPage)
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n"+manualSection+"\n")
	section, _, _ = strings.Cut(section, "\n## ")

	made := map[string]bool{}
	for line := range strings.Lines(section) {
		item, isItem := strings.CutPrefix(strings.TrimSpace(line), "- ")
		if !isItem {
			continue
		}
		sentence, _, _ := strings.Cut(item+" ", ". ")
		sentence += "."
		made[sentence] = true
		if promises[sentence] == nil {
			t.Errorf("no check has the name %q", sentence)
		}
	}
	for sentence := range promises {
		if !made[sentence] {
			t.Errorf("add this item under %q in %s: %s", manualSection, manualPage, sentence)
		}
	}
}
