package console

import (
	"fmt"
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

// jobName returns a job's id in full, so that what a reader copies finds the job. Only a final step, whose
// id no person chose, is named by its batch.
func jobName(id string) string {
	if batch, isStep := strings.CutPrefix(id, waits.FinalStepPrefix); isStep {
		_, name, _ := strings.Cut(batch, batches.Separator)
		return "final step of " + name
	}
	return id
}
