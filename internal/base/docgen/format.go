package docgen

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
)

// Provenance is the paragraph that opens a measurement: its command, commit and machine.
func Provenance(command, commit string) string {
	machine := fmt.Sprintf("%d cores", runtime.NumCPU())
	if raw, err := os.ReadFile("/proc/loadavg"); err == nil {
		load, _, _ := strings.Cut(string(raw), " ")
		machine += ", load average " + load
	}
	return fmt.Sprintf("%#q at commit %s, %s.\n\n", command, commit, machine)
}

// Commit returns the commit that is checked out in the working directory, or "unknown".
func Commit() string {
	out, err := exec.Command("git", "rev-parse", "--short=12", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}

// Number rounds a figure that is not negative and separates its thousands with commas.
func Number[T ~int | ~int64 | ~uint64 | ~float64](figure T) string {
	digits := fmt.Sprintf("%.0f", float64(figure))
	for at := len(digits) - 3; at > 0; at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	return digits
}

// Rounded writes a measured figure that is not negative with two significant digits, because
// repeated runs on a shared machine agree on no more.
func Rounded(figure float64) string {
	figure, _ = strconv.ParseFloat(strconv.FormatFloat(figure, 'e', 1, 64), 64) // its own output parses
	if figure >= 10 || figure == 0 {
		return Number(figure)
	}
	return fmt.Sprintf("%#.2g", figure)
}
