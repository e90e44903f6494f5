package console

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/waits"
)

var english = message.NewPrinter(language.English)

// formatNumber groups the digits of an integer of any type.
func formatNumber(n any) string { return english.Sprintf("%d", n) }

func plural(n any, noun string) string {
	if number := formatNumber(n); number != "1" {
		return number + " " + noun + "s"
	}
	return "1 " + noun
}

func formatRate(perSecond float64) string {
	if perSecond > 0 && perSecond < 10 {
		return english.Sprintf("%.1f", perSecond)
	}
	return english.Sprintf("%.0f", perSecond)
}

func formatBytes(n int) string {
	switch {
	case n < 1<<10:
		return fmt.Sprintf("%d B", n)
	case n < 1<<20:
		return fmt.Sprintf("%.1f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}

func formatSeconds(seconds float64) string {
	switch {
	case seconds > 0 && seconds < 1:
		return fmt.Sprintf("%.0fms", seconds*1000)
	case seconds > 1e9: // near the limit of a Duration
		return "decades"
	}
	return duration.HumanDuration(time.Duration(seconds * float64(time.Second)))
}

// longHex matches a UUID or a hash, and accountScope what precedes an Idempotency-Key.
var (
	longHex      = regexp.MustCompile(`([0-9a-f]{8})(?:-?[0-9a-f]{4}){4,}-?([0-9a-f]{8})`)
	accountScope = regexp.MustCompile(`^\|[^|]*\|`)
)

// shortID leaves out the parts of an id that no person chose. It keeps the end of a UUID too, because the
// SDKs' ids begin with the time.
func shortID(id string) string {
	if batch, isStep := strings.CutPrefix(id, waits.FinalStepPrefix); isStep {
		_, name, _ := strings.Cut(batch, batches.Separator)
		return "final step of " + shortID(name)
	}
	return longHex.ReplaceAllString(accountScope.ReplaceAllString(id, ""), "$1…$2")
}
