package endpoint

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestCallersShareOnlyAReadThatBeganAfterThem(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const failed, lateCallers = -1, 3
		shared := newSharedRead[int]()
		answers, got := make(chan int), make(chan int)
		call := func() {
			value, _ := shared.get(t.Context(), func(context.Context) (int, error) {
				if answer := <-answers; answer != failed {
					return answer, nil
				}
				return failed, errors.New("no answer")
			})
			got <- value
		}
		go call()
		synctest.Wait()
		for range 1 + lateCallers {
			go call()
		}
		synctest.Wait()
		for _, read := range []struct{ answer, callers int }{{1, 1}, {failed, 1}, {2, lateCallers}} {
			answers <- read.answer
			for range read.callers {
				if value := <-got; value != read.answer {
					t.Errorf("a caller got %d, want %d", value, read.answer)
				}
			}
		}
	})
}
