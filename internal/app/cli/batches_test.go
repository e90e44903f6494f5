package cli

import (
	"strings"
	"testing"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/testkit"
)

func TestBatchFromItsFileToItsResults(t *testing.T) {
	t.Parallel()
	s := startSteered(t)
	s.prints("submit jobs --batch-id may --lines "+s.file("rows", "=1\nbad\n3\n"), 0, `Batch may has 3 jobs`)
	s.prints("batches status jobs may --wait", exitDeadLetters, `State: +complete`, `3: 2 succeeded, 1 dead-lettered`)
	s.prints("batches results jobs may", exitDeadLetters, `(?m)^=1\n3\n`, `Job local\|may-2 has no result: it is dead-lettered`)
	s.prints("batches retry jobs may", 0, `Redrove 1 dead letter\.`)
	s.prints("batches results jobs may --wait -o csv", exitDeadLetters, `id,state,result,error\n"local\|may-1",confirmed,'=1,\n"local\|may-2",dead-lettered,,"`)
	s.prints("submit jobs --batch-id may --replace --lines "+s.file("rows", "=1\n2\n3\n"), 0, `1 new, 2 known`)
	s.prints("batches results jobs may --wait", 0, `^=1\n2\n3\n$`)
	s.prints("batches status jobs june", exitNotFound, `no batch "june"`)

	// Several files are one batch, which has the same name in a rerun.
	files := s.file("a", "a") + " " + s.file("b", "b")
	name := strings.Fields(s.prints("submit jobs --delay 1h "+files, 0, `^Batch \w{16} has 2 jobs`))[1]
	s.prints("submit jobs --delay 1h "+files, 0, `^Batch `+name+` has 2 jobs`)
	s.prints("submit jobs --replace --batch-id "+name+" "+files, exitUsage, `every row would run again\. To correct a file, submit it alone`)
	s.prints("submit jobs --delay 1h --no-batch --batch-id plain "+files, 0, `^2 new`)
	s.prints("submit jobs --delay 1h --batch-id a|b "+files, 0, `keeps no record of this batch`, `2 new`)
	s.prints("submit jobs --batch-id none --lines "+s.file("empty", ""), 0, `No batch was made, because there is no job`)
	s.prints("batches list jobs", 0, `AGE\n%app\|`+name+` +running +2 +2 unfinished +\w+\n%app\|may +complete +3 +3 succeeded +\w+\n$`)
	s.prints("batches results jobs "+name, exitFailed, `2 unfinished; add --wait`)
	s.prints("jobs list jobs --batch-id "+name, 0, `^ID.*\n(.* scheduled .*\n){2}$`)
	s.prints("jobs cancel jobs --dry-run --batch-id "+name, 0, `Would cancel 2 jobs`)
	s.prints("batches cancel jobs "+name, exitUsage, `Add --yes`)
	s.prints("batches cancel jobs --yes "+name, 0, `Cancelled 2 jobs`)
	s.prints("jobs list jobs --state stored", 0, `^ID.*\n(.* scheduled .*\n){4}$`)

	// Files that overlap say which rows their batch lacks.
	s.prints("submit jobs --delay 1h --id-field n --csv "+s.file("1.csv", "n\na\nb\n"), 0, `has 2 jobs\.\n`)
	s.prints("submit jobs --delay 1h --id-field n --csv "+s.file("2.csv", "n\nb\nc\n"), 0, `has 1 job\. The other rows are known jobs`)
	s.prints("submit jobs --delay 1h --id-field n --csv "+s.file("3.csv", "n\na\nc\n"), 0, `known jobs stay in their earlier batches`)
}

func TestTheDigestOfOneFileCorrectsIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	name := strings.Fields(s.prints("submit jobs --delay 1h --lines "+s.file("rows", "1\nbad\n"), 0, `^Batch \w{16} has 2 jobs`))[1]
	s.prints("submit jobs --wait --replace --batch-id "+name+" --lines "+s.file("rows", "1\n2\n"), 0, `2 succeeded`)
}

func TestResultsWaitUntilTheBatchIsClosed(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	add := func(id string) {
		_, err := s.flow.Submit(t.Context(), func(yield func(client.Submission) bool) {
			yield(client.Submission{ID: id, Payload: []byte(id)})
		}, client.SubmitOptions{Batch: "open"})
		must(err)
	}
	add("first")
	shows, stop := s.background("batches results jobs open --wait")
	defer stop()
	shows(`first\n`)
	s.prints("batches status jobs open", 0, `The batch is open`)
	add("second")
	shows(`second\n`)
	s.prints("batches close jobs open", 0, `State: +complete`)
}
