// Package skipped lists the specs that have skipped themselves, which Ginkgo names only with -v.
package skipped

import (
	"fmt"

	"github.com/onsi/ginkgo/v2/types"
)

// Print is a body for ReportAfterSuite. Its lines look like those of `go test -v`.
func Print(report types.Report) {
	for _, spec := range report.SpecReports.WithState(types.SpecStateSkipped) {
		if spec.Failure.Message != "" { // a spec that a filter leaves out has none
			fmt.Printf("\n--- SKIP: %s (%s)\n", spec.FullText(), spec.Failure.Message)
		}
	}
}
