package console

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/test/seeds"
)

// fakeList pages like a producer that examines at most scan jobs in one read.
type fakeList struct {
	cursors []int64
	// Every nth job matches the filter.
	nth, scan, reads int
}

func (f *fakeList) list(after int64, limit int) (page client.Page[client.Job], _ error) {
	f.reads++
	first, _ := slices.BinarySearch(f.cursors, after+1)
	for i := first; i < len(f.cursors); i++ {
		if i%f.nth == 0 {
			page.Items = append(page.Items, client.Job{ID: strconv.Itoa(i), Sequence: f.cursors[i]})
		}
		if len(page.Items) == limit || i-first+1 == f.scan {
			page.Next = f.cursors[i]
			break
		}
	}
	return page, nil
}

func (f *fakeList) newestFirst() (cursors []int64) {
	for i, cursor := range slices.Backward(f.cursors) {
		if i%f.nth == 0 {
			cursors = append(cursors, cursor)
		}
	}
	return cursors
}

func (f *fakeList) add(gap int64, n int) *fakeList {
	if len(f.cursors) > 0 {
		gap += f.cursors[len(f.cursors)-1]
	}
	for i := range int64(n) {
		f.cursors = append(f.cursors, gap+i+1)
	}
	return f
}

var cutJobs = cutBySequence(func(job client.Job) int64 { return job.Sequence })

func sequencesOf(page client.Page[client.Job]) (sequences []int64) {
	for _, job := range page.Items {
		sequences = append(sequences, job.Sequence)
	}
	return sequences
}

func TestNewestPagesAreTheListReversed(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.New(t), 0))
	for round := range 300 {
		f := &fakeList{nth: 1 << random.IntN(5), scan: 1 << random.IntN(12)}
		for range random.IntN(8) {
			f.add(random.Int64N(1<<random.IntN(40)), random.IntN(1<<random.IntN(10)))
		}
		cut := []cutter[client.Job]{cutJobs, cutByPosition(f.list)}[round%2]
		var got []int64
		for upTo := int64(0); ; {
			f.reads = 0
			page, err := newestPage(f.list, cut, upTo, random.Int64N(1<<random.IntN(42)))
			full := len(page.Items) == pageSize || len(page.Items) < pageSize && (page.Next == 0 || f.reads > maxReads)
			if err != nil || !full || upTo != 0 && page.Next >= upTo {
				t.Fatalf("round %d: up to %d: %d items and next %d after %d reads: %v", round, upTo, len(page.Items), page.Next, f.reads, err)
			}
			got, upTo = append(got, sequencesOf(page)...), page.Next
			if upTo == 0 {
				break
			}
		}
		if diff := cmp.Diff(f.newestFirst(), got, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("round %d: %s", round, diff)
		}
	}
}

func TestNewestPageNeedsFewReads(t *testing.T) {
	list := func(nth int) *fakeList { return &fakeList{nth: nth, scan: 50_000} }
	for name, c := range map[string]struct {
		list *fakeList
		// The most reads for the first search, for its repeat, and after 20 more jobs.
		first, again, grown int
	}{
		"one page":              {list(1).add(1e9, 30), 1, 1, 1},
		"a million":             {list(1).add(0, 1e6), 50, 2, 20},
		"a few far below":       {list(1).add(0, 5).add(1e9, 1000), 30, 2, 20},
		"a few far above":       {list(1).add(0, 1000).add(1e9, 5), 80, 2, 20},
		"one key of a thousand": {list(1000).add(0, 1e6), 60, 4, 40},
	} {
		var page client.Page[client.Job]
		for i, most := range []int{c.first, c.again, c.grown} {
			c.list.add(0, i/2*20).reads = 0
			var err error
			page, err = newestPage(c.list.list, cutJobs, 0, page.Next)
			want := c.list.newestFirst()
			if diff := cmp.Diff(want[:min(len(want), pageSize)], sequencesOf(page)); err != nil || diff != "" || c.list.reads > most {
				t.Errorf("%s, search %d: %d reads, want at most %d: %v %s", name, i+1, c.list.reads, most, err, diff)
			}
		}
	}
}

func TestNewestPageStopsAtAnError(t *testing.T) {
	f := (&fakeList{nth: 1, scan: 100}).add(0, 1000)
	_, err := newestPage(func(after int64, limit int) (client.Page[client.Job], error) {
		if page, _ := f.list(after, limit); f.reads != 3 {
			return page, nil
		}
		return client.Page[client.Job]{}, client.ErrUnavailable
	}, cutJobs, 0, 0)
	if !errors.Is(err, client.ErrUnavailable) || f.reads != 3 {
		t.Errorf("%v after %d reads", err, f.reads)
	}
}
