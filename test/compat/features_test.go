//go:build compat

package compat

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/onsi/gomega"
	bolt "go.etcd.io/bbolt"
)

const longBackOff = "redelivery: {backoff: {initialMilliseconds: 3600000, maxMilliseconds: 3600000}}"

// retry is what this tree stores about a failed job, and the first release does not know.
type retry struct{ submitter, backOff, history bool }

// retries exports the queue with this tree's program.
func (i installation) retries(t *testing.T) (retries []retry) {
	for _, r := range contentsOf(t, i.export(t, current)).Records {
		retries = append(retries, retry{r.Submitter != "", time.Until(r.Schedule.NotBefore) > time.Minute, len(r.History) > 0})
	}
	return retries
}

func (i installation) localFile(name string) string {
	return filepath.Join(i.dir, "data", "flows", "default", "orders", "queue", name)
}

// localDetails counts the records of submitters and back-offs in the tree of a Local queue.
func (i installation) localDetails(t *testing.T) (n int) {
	db, err := bolt.Open(i.localFile("queue.db"), 0, &bolt.Options{ReadOnly: true, Timeout: time.Minute})
	must(t, err)
	defer db.Close()
	must(t, db.View(func(tx *bolt.Tx) error {
		if b := tx.Bucket([]byte("details")); b != nil {
			n = b.Stats().KeyN
		}
		return nil
	}))
	return n
}

func TestRetriesSurviveRollbackAndUpgrade(t *testing.T) {
	t.Parallel()
	for _, kind := range queueKinds {
		for _, signal := range []os.Signal{os.Interrupt, os.Kill} {
			t.Run(fmt.Sprint(kind, " ", signal), func(t *testing.T) {
				t.Parallel()
				g, flow := gomega.NewWithT(t), install(t, kind)
				flow.spec = longBackOff
				outage, whole := filepath.Join(flow.dir, outageFile), []retry{{true, true, true}, {true, true, true}}
				must(t, os.WriteFile(outage, nil, 0o600))
				r := flow.start(t, current, 1)
				jobs := r.submit(plainJob("first", "first"), plainJob("second", "second"))
				g.Eventually(func() []retry { return flow.retries(t) }, time.Minute, 200*time.Millisecond).Should(gomega.Equal(whole))
				r.stop(signal)
				g.Expect(flow.retries(t)).To(gomega.Equal(whole))

				r = flow.start(t, released, 0)
				for _, j := range jobs {
					j.state = r.lookUp(j)
					g.Expect(j.state).To(gomega.And(gomega.HaveField("State", "stored"), gomega.HaveField("Attempts", 1)))
				}
				r.expectUnchanged(jobs)
				r.stop(os.Interrupt)
				if released.isFirstRelease() && kind == "Local" && signal == os.Kill { // it has applied the journal without them
					whole = make([]retry, 2)
				}
				g.Expect(flow.retries(t)).To(gomega.Equal(whole))

				must(t, os.Remove(outage))
				r = flow.start(t, released, 1)
				if !released.isFirstRelease() { // only the first ignores the back-off
					for _, j := range jobs {
						r.call(http.MethodPost, j.path()+"/run", nil, "")
					}
				}
				r.expectFinished(jobs, flow.dir)
				r.stop(signal)
				if released.isFirstRelease() && kind == "Local" && signal == os.Interrupt {
					g.Expect(flow.localDetails(t)).To(gomega.Equal(1))
				}

				r = flow.start(t, current, 0)
				r.expectUnchanged(jobs)
				r.stop(os.Interrupt)
				g.Expect(flow.retries(t)).To(gomega.HaveEach(retry{history: whole[0].history}))
				if kind == "Local" {
					g.Expect(flow.localDetails(t)).To(gomega.BeZero())
				}
			})
		}
	}
}

// fingerprint changes with any write to the queue.
func (i installation) fingerprint(t *testing.T) (sum string) {
	if i.dsn == "" {
		for _, name := range []string{"queue.db", "queue.log"} {
			data, err := os.ReadFile(i.localFile(name))
			must(t, err)
			sum += fmt.Sprintf("%x ", sha256.Sum256(data))
		}
		return sum
	}
	conn, err := pgx.Connect(t.Context(), i.dsn)
	must(t, err)
	defer conn.Close(t.Context())
	must(t, conn.QueryRow(t.Context(), "SELECT schema_to_xml('workpulling', true, false, '')::text").Scan(&sum))
	return sum
}

func TestReleaseRefusesAQueueWithJobFeaturesUntouched(t *testing.T) {
	t.Parallel()
	if !released.isFirstRelease() {
		t.Skip("this release has job features")
	}
	for name, feature := range map[string]struct {
		spec    string
		workers int
		use     func(r *run, effects string) []*job
	}{
		"delay": {use: func(r *run, _ string) []*job {
			j := plainJob("job", "payload")
			j.header.Set("Workpulling-Delay", "1h")
			return r.submit(j)
		}},
		"cancellation": {use: func(r *run, _ string) []*job {
			jobs := r.submit(plainJob("job", "payload"))
			r.call(http.MethodDelete, jobs[0].path(), nil, "")
			jobs[0].state.State = "cancelled"
			return jobs
		}},
		"result": {spec: "results: {retentionSeconds: 3600}", workers: 1, use: func(r *run, effects string) []*job {
			jobs := r.submit(plainJob("job", "payload"))
			r.expectFinished(jobs, effects)
			return jobs
		}},
	} {
		for kind, refusal := range map[string]string{"Local": "the data have format 4", "PostgreSQL": "the flow's row is damaged"} {
			t.Run(kind+" "+name, func(t *testing.T) {
				t.Parallel()
				g, flow := gomega.NewWithT(t), install(t, kind)
				featured := flow
				featured.spec = feature.spec
				r := featured.start(t, current, feature.workers)
				jobs := feature.use(r, flow.dir)
				r.stop(os.Kill)
				before := flow.fingerprint(t)

				r = flow.start(t, released, 0)
				g.Eventually(r.output, time.Minute).Should(gomega.MatchRegexp(refusal))
				r.stop(os.Interrupt)
				g.Expect(flow.fingerprint(t)).To(gomega.Equal(before))

				r = featured.start(t, current, 0)
				defer r.stop(os.Interrupt)
				g.Expect(r.lookUp(jobs[0])).To(gomega.Equal(jobs[0].state))
			})
		}
	}
}
