package backlog

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// Whatever is pushed, popped and removed, the packed jobs are those of a list.
func TestPackedJobsAreThoseOfAList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var packed Packed
	var list []packedJob
	seq := int64(0)
	push := func(to *Packed) {
		seq += 1 + int64(random.IntN(3))*int64(random.IntN(1000))
		j := packedJob{Meta{Seq: seq, Size: random.Int32N(1 << 20), Reloaded: random.IntN(2) == 0}, hashID(idOf(seq))}
		if random.IntN(4) == 0 {
			j.Attempts, j.Uncounted = random.Int32(), random.Int32N(3)
		}
		to.Add(j.Meta, idOf(seq))
		list = append(list, j)
	}
	check := func(j packedJob) {
		t.Helper()
		if got, ok := packed.find(j.Seq); !ok || got != j {
			t.Fatalf("found %+v (%t), want %+v", got, ok, j)
		}
	}
	for step := range 20_000 {
		switch op := random.IntN(100); {
		case op < 50 || len(list) == 0:
			push(&packed)
		case op < 60:
			if got := packed.pop(); got != list[0] {
				t.Fatalf("step %d: popped %+v, want %+v", step, got, list[0])
			}
			list = list[1:]
		case op < 90:
			i := random.IntN(len(list))
			check(list[i])
			packed.remove(list[i].Seq)
			if _, ok := packed.find(list[i].Seq); ok {
				t.Fatalf("step %d: found what was removed", step)
			}
			list = slices.Delete(list, i, i+1)
		case op < 91:
			var newer Packed
			for range random.IntN(600) {
				push(&newer)
			}
			packed.join(newer)
		}
		first := int64(0)
		if len(list) > 0 {
			first = list[0].Seq
			check(list[random.IntN(len(list))])
		}
		if packed.jobs != len(list) || packed.first() != first {
			t.Fatalf("step %d: %d jobs from %d, want %d from %d", step, packed.jobs, packed.first(), len(list), first)
		}
		if _, ok := packed.find(seq + 1); ok {
			t.Fatalf("step %d: found what never was", step)
		}
	}
}

// A million jobs take a few bytes each.
func TestPackedJobsAreSmall(t *testing.T) {
	const jobs = 1_000_000
	var packed Packed
	for seq := range int64(jobs) {
		packed.Add(Meta{Seq: seq + 1, Size: 4096}, "id")
	}
	bytes := 0
	for n := packed.runs.First(); n < packed.runs.End(); n++ {
		bytes += cap(packed.runs.At(n).bytes)
	}
	if most := 8 * jobs; bytes > most {
		t.Errorf("%d bytes for %d jobs, at most %d are wanted", bytes, jobs, most)
	}
}

// A field that is added to Meta and not to its packed form fails here.
func TestEveryFieldOfMetaSurvivesPacking(t *testing.T) {
	for field := range reflect.TypeFor[Meta]().Fields() {
		var want, got Meta
		switch value := reflect.ValueOf(&want).Elem().FieldByIndex(field.Index); {
		case value.CanInt():
			value.SetInt(100)
		case value.CanUint():
			value.SetUint(100)
		case value.Kind() == reflect.Bool:
			value.SetBool(true)
		case field.Name == "Guards":
			want.Guards.Name = 100
		default:
			t.Fatalf("the test has no value for %s", field.Name)
		}
		if got := metaOfIndexed(want.indexJob("")); got != want {
			t.Errorf("the index returns %+v, want %+v", got, want)
		}
		// Such a job is only ever in the index, or in memory. A role matters only with a name.
		if want.HasOptions() || want.Wait != 0 || want.Role != 0 {
			continue
		}
		if rest := got.readFrom(want.appendTo(nil, 0), 0); got != want || len(rest) > 0 {
			t.Errorf("unpacked %+v with %d bytes left, want %+v", got, len(rest), want)
		}
	}
}
