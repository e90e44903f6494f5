package cli

import (
	"cmp"
	"context"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/cli/resultdir"
	"github.com/workpulling/workpulling/runtime/batches"
)

// distinguishResults gives files whose results would have one name the fewest folders that tell them apart.
func distinguishResults(inputs []*input) {
	namesakes := map[string][]*input{}
	for _, in := range inputs {
		if !in.stream {
			name := resultdir.Fold(filepath.Base(in.path))
			namesakes[name] = append(namesakes[name], in)
		}
	}
	for _, group := range namesakes {
		for folders, grew := 1, true; grew && resultsCollide(group); folders++ {
			grew = false
			for _, in := range group {
				elements := strings.Split(in.absolutePath(), "/")[1:] // without the root or volume
				if !filepath.IsLocal(in.path) && folders < len(elements) {
					in.longName = path.Join(elements[len(elements)-1-folders:]...)
					grew = true
				}
			}
		}
	}
}

// resultsCollide ignores paths that are equal or differ only in case, because no folder tells those apart.
func resultsCollide(group []*input) bool {
	files := map[string]string{}
	for _, in := range group {
		name := resultdir.Fold(cmp.Or(in.longName, in.resultName()))
		file := resultdir.Fold(in.absolutePath())
		if other, taken := files[name]; taken && other != file {
			return true
		}
		files[name] = file
	}
	return false
}

func (in *input) absolutePath() string {
	absolute, _ := filepath.Abs(in.path) // it is empty if the working directory is gone
	return filepath.ToSlash(cmp.Or(absolute, in.path))
}

// keepResultNames undoes distinguishResults for a batch that has those files without their folders,
// so that a repeat writes the same files as the first run. If the batch cannot be read, the folders stay.
func keepResultNames(ctx context.Context, flow *client.Flow, batch client.Batch, inputs []*input) {
	long, short := map[string]bool{}, map[string]bool{}
	for _, in := range inputs {
		if in.longName != "" {
			long[batches.FileName(in.longName)] = true
			short[batches.FileName(in.resultName())] = true
		}
	}
	var hasShort bool
	for after, more := int64(0), len(long) > 0; more; more = after != 0 {
		page, err := flow.BatchResults(ctx, batch.ID, after, 0)
		if err != nil || slices.ContainsFunc(page.Items, func(r client.BatchResult) bool { return long[r.File] }) {
			return
		}
		hasShort = hasShort || slices.ContainsFunc(page.Items, func(r client.BatchResult) bool { return short[r.File] })
		after = page.Next
	}
	if hasShort {
		for _, in := range inputs {
			in.longName = ""
		}
	}
}
