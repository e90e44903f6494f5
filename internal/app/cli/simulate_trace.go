package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"

	"golang.org/x/text/encoding/charmap"

	"github.com/workpulling/workpulling/internal/app/cli/rows"
	"github.com/workpulling/workpulling/internal/scaling/sizing"
)

const (
	// maxArrival admits Unix times in seconds, but not in milliseconds.
	maxArrival = 9e9
	// maxDuration is a year, so that a column of end times is refused.
	maxDuration = 365 * 24 * 3600
)

func loadTrace(path string, content io.Reader, options rows.Options) ([]sizing.Job, error) {
	in := input{path: path}
	if path != stdinPath {
		file, err := os.Open(path)
		if err != nil {
			return nil, usagef("cannot read %s: %w", path, errors.Unwrap(err))
		}
		defer file.Close()
		content = file
	}
	jobs, err := readTrace(content, options)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.name(), err)
	}
	return jobs, nil
}

// readTrace returns at least one job, or the first error.
func readTrace(content io.Reader, options rows.Options) ([]sizing.Job, error) {
	var jobs []sizing.Job
	if options.Encoding == nil {
		options.Encoding = charmap.ISO8859_1 // the two columns are ASCII, and this accepts any bytes in the others
	}
	options.OnlyColumns = []string{"arrival", "duration", "column1", "column2"}
	for row := range rows.CSV(content, options) {
		if row.Err != nil {
			return nil, fmt.Errorf("%s%w", unlessZero("line %d: ", row.Line), row.Err)
		}
		var cells struct{ Arrival, Duration, Column1, Column2 *string }
		err := json.Unmarshal(row.Payload, &cells)
		if options.NoHeader {
			cells.Arrival, cells.Duration = cells.Column1, cells.Column2
		}
		if err != nil || cells.Arrival == nil || cells.Duration == nil {
			return nil, fmt.Errorf("line %d has no arrival or no duration; the header must name the columns arrival and duration; "+
				"if it does, add --header-line or --delimiter, and if the file has only rows of numbers, --no-header", row.Line)
		}
		arrival, arrivalErr := parseSeconds("arrival", *cells.Arrival, maxArrival)
		duration, durationErr := parseSeconds("duration", *cells.Duration, maxDuration)
		if err := cmp.Or(arrivalErr, durationErr); err != nil {
			return nil, fmt.Errorf("line %d: %w", row.Line, err)
		}
		jobs = append(jobs, sizing.Job{Arrival: arrival, Duration: duration})
	}
	if len(jobs) == 0 {
		return nil, errors.New("the trace has no jobs; it needs the header arrival,duration and a row for each job")
	}
	return jobs, nil
}

func parseSeconds(column, text string, limit float64) (float64, error) {
	seconds, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	if err != nil || math.IsNaN(seconds) || seconds < 0 || seconds > limit {
		return 0, fmt.Errorf("%s is %.40q; give seconds from 0 to %.0f, written like 1234.5", column, text, limit)
	}
	return seconds, nil
}
