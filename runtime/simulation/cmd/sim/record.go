package main

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/internal/base/docgen"
	"github.com/workpulling/workpulling/runtime/simulation"
)

// chunk is how many seeds run between two updates of the file, and so the most that an
// interrupted sweep loses.
const chunk = 5000

const (
	seedsSection = "seeds"
	seedsText    = "Seeds 1 to %s broke no invariant.\n"
)

var lastRecordedSeed = regexp.MustCompile(`Seeds 1 to ([\d,]+) `)

// sweep runs the seeds after those that the file records, and updates the file after each chunk.
func sweep(path, commit string, options simulation.Options, a arguments) int {
	first, err := nextSeed(path, commit)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	for done := uint64(0); done < a.seeds; {
		part := a
		part.start, part.seeds = first+done, min(chunk, a.seeds-done)
		if _, failed := many(options, part); failed != nil {
			return report(*failed, options, a)
		}
		done += part.seeds
		text := fmt.Sprintf(seedsText, docgen.Number(first+done-1))
		origin := docgen.Provenance(fmt.Sprintf("make sweep SEEDS=%d", first+done-1), commit)
		if err := docgen.Replace(path, seedsSection, origin+text); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 2
		}
		fmt.Print(text)
	}
	return 0
}

// nextSeed returns the first seed after those that the file records for this commit. A seed
// describes another scenario at another commit, so the sweep then starts again at 1.
func nextSeed(path, commit string) (uint64, error) {
	text, _, err := docgen.Read(path, seedsSection)
	if err != nil || !strings.Contains(text, "at commit "+commit+",") {
		return 1, err
	}
	match := lastRecordedSeed.FindStringSubmatch(text)
	if match == nil {
		return 0, fmt.Errorf("%s: section %q names no range of seeds", path, seedsSection)
	}
	last, err := strconv.ParseUint(strings.ReplaceAll(match[1], ",", ""), 10, 64)
	return last + 1, err
}
