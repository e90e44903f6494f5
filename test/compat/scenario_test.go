//go:build compat

package compat

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/onsi/gomega"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// This file makes a release store one of everything. When a release stores something new, add it here.

// feature is something that a release can store, as the first version that can.
type feature string

const (
	jobOptions    feature = "0.2.0" // and results, checkpoints, cancellations, callbacks: format 4
	exports       feature = "0.2.0"
	batches       feature = "0.3.0"
	replacements  feature = "0.3.0" // format 5
	intents       feature = "0.4.0" // and the names of files in batches
	sdkTasks      feature = "0.4.0"
	goTasks       feature = "0.5.0"
	celeryTasks   feature = "0.5.0"
	schedules     feature = "0.5.0" // and summaries
	logsAndInputs feature = "0.6.0"
	finalSteps    feature = "0.7.0"
	erasures      feature = "0.7.0"
	outboxRows    feature = "0.7.0"
	taskTables    feature = "0.8.0" // and unique names and failure jobs

	outboxActions  feature = "0.9.0" // and the levels of sources
	recordedStarts feature = "0.9.0" // and attempts in the table of tasks
	parents        feature = "0.9.0" // and keyed ids of members, and steps with an inherited key
)

// schedulePeriods has the period of each schedule. The last one is due whenever a sample is opened.
var schedulePeriods = map[string]time.Duration{"finished": 365 * 24 * time.Hour, "waiting": 365 * 24 * time.Hour, "missed": 15 * time.Minute}

const keepResults = "results: {retentionSeconds: $RETENTION}"

// scenario drives one installation of a release.
type scenario struct {
	*installation
	release  string
	programs taskPrograms
	// plain uses nothing that raises its queue's format, large only a large payload, and orders everything.
	plain, large, orders *flow
	// limited has a table of tasks.
	limited *flow
	tasks   []*flow
}

func (s *scenario) has(f feature) bool {
	return version.MustParseSemantic(s.release).AtLeast(version.MustParseSemantic(string(f)))
}

func (s *scenario) defineFlows() {
	const backOff = "redelivery: {backoff: {initialMilliseconds: 3600000, maxMilliseconds: 3600000}}"
	s.plain = &flow{Name: "plain", Spec: []string{backOff}}
	s.orders = &flow{Name: "orders", Spec: []string{backOff}}
	s.flows = []*flow{s.plain, s.orders}
	if s.has(jobOptions) {
		callback := "callback: {url: '$CALLBACK'}"
		if s.has(batches) {
			callback = "callback: {url: '$CALLBACK', events: All}"
		}
		s.orders.Spec = append(s.orders.Spec, keepResults, callback, "keys: {ordering: Strict}")
	}
	if s.has(schedules) {
		s.orders.Spec = append(s.orders.Spec, "schedules:")
		for _, name := range slices.Sorted(maps.Keys(schedulePeriods)) {
			s.orders.Spec = append(s.orders.Spec,
				fmt.Sprintf("- {name: %s, everySeconds: %.0f, type: report, payload: %[1]s}", name, schedulePeriods[name].Seconds()))
		}
	}
	if s.has(logsAndInputs) {
		s.orders.Spec = append(s.orders.Spec, "history: {logs: Enabled, inputs: Enabled}")
	}
	if s.release == "0.2.0" { // which introduced format 3; the payload would double the size of every other sample
		s.large = &flow{Name: "large", Spec: []string{"payload: {maxBytes: 16777216}"}}
		s.flows = append(s.flows, s.large)
	}
	if s.has(taskTables) {
		s.limited = &flow{Name: "limited", Spec: []string{backOff}}
		s.flows = append(s.flows, s.limited)
	}
	languages := map[string]feature{"python": sdkTasks, "typescript": sdkTasks, "go": goTasks, "celery": celeryTasks}
	for _, language := range slices.Sorted(maps.Keys(languages)) {
		if s.has(languages[language]) {
			s.tasks = append(s.tasks, &flow{Name: language, Language: language, Spec: []string{keepResults, "redelivery: {maxAttempts: 1}"}})
		}
	}
	s.flows = append(s.flows, s.tasks...)
}

// play ends its first run cleanly and kills the second, so that a Local queue has data both in its
// tree and in its journal.
func (s *scenario) play() {
	pools := s.appPools(obeyPayloads, s.plain, s.orders)
	if s.limited != nil {
		pools = append(pools, s.appPools(obeyPayloads, s.limited)...)
	}
	var taskPools []string
	for _, f := range s.tasks {
		taskPools = append(taskPools, s.programs.pool(s.t, f))
	}
	r := s.start(slices.Concat(pools, taskPools, s.createOutboxes())...)
	s.leaveOutcomes(r, "early")
	s.leaveFinishedBatches(r)
	s.triggerSchedule(r, "finished", confirmed)
	for _, f := range s.tasks {
		s.runClient(s.programs.command(s.t, f.Language, "finish"))
	}
	r.stop(os.Interrupt)

	r = s.start(pools...)
	s.leaveOutcomes(r, "late")
	for _, f := range s.tasks {
		s.runClient(s.programs.command(s.t, f.Language, "submit"))
	}
	s.leaveOutboxRows()
	s.leaveLimitedJobs(r)
	s.leaveRunningAndWaitingJobs(r)
	s.leaveWaitingBatches(r)
	s.triggerSchedule(r, "waiting", stored)
	r.stop(os.Kill)
	s.leaveIntents()
}

func plainJob(id, payload string) *submission {
	return &submission{Header: http.Header{"Idempotency-Key": {id}}, Body: []byte(payload)}
}

// with returns the submission after setting a header, whose name is given without "Workpulling-".
func (s *submission) with(option, value string) *submission {
	s.Header.Set("Workpulling-"+option, value)
	return s
}

// withOptions sets every option, with times that outlast the sample's use.
func (s *submission) withOptions() *submission {
	return s.with("Delay", "86000h").with("Expires", "87000h").with("Priority", "high").with("Key", s.Header.Get("Idempotency-Key"))
}

// jobsOfEveryForm returns one job for each way of submitting.
func jobsOfEveryForm(name string) []*submission {
	event := func(id, fields string) *submission {
		return &submission{
			Header: http.Header{"Content-Type": {"application/cloudevents+json"}},
			Body:   fmt.Appendf(nil, `{"specversion":"1.0","type":"order","source":"/shop","id":"%s-%s",%s}`, name, id, fields),
		}
	}
	binary := func(id, subject string) *submission {
		return &submission{Body: []byte("binary " + id), Header: http.Header{
			"Ce-Specversion": {"1.0"}, "Ce-Type": {"order"}, "Ce-Source": {"/shop"}, "Ce-Id": {id}, "Ce-Subject": {subject},
			"Content-Type": {"text/plain"},
		}}
	}
	long := plainJob(name+"-long", "0123456789")
	long.Copies = 10_000
	return []*submission{
		plainJob(name+"-bytes", name+"\x00\xff\r\n"),
		long,
		binary(name, "caf%C3%A9"),
		binary(name+"-quoted", `"a \"b\""`),
		binary(`"`+name+`-quoted-id"`, "a"),
		event("object", `"datacontenttype":"application/json","data":{"order":1}`),
		event("untyped", `"data":{"a": 1}`),
		event("string", `"data":"text"`),
		event("json-string", `"datacontenttype":"application/json","data":"text"`),
		event("text", `"datacontenttype":"text/plain","data":"text"`),
		event("base64", `"data_base64":"AAEC"`),
		event("extensions", `"count":5,"urgent":true,"data":[1]`),
	}
}

// submit stores new jobs, adds them to the flow's Submissions, and returns their ids.
func (r *run) submit(f *flow, submissions ...*submission) (ids []string) {
	r.t.Helper()
	for _, s := range submissions {
		receipt := r.post(f, s)
		if !receipt.New {
			r.t.Fatalf("%s was not stored as a new job", receipt.ID)
		}
		s.ID = receipt.ID
		s.Sequence = receipt.Sequence
		ids = append(ids, s.ID)
		// With these headers, a repeat would change the job or its batch.
		s.Header.Del("Workpulling-Replace")
		s.Header.Del("Workpulling-Batch")
		f.Submissions = slices.DeleteFunc(f.Submissions, func(replaced *submission) bool { return replaced.ID == s.ID })
		f.Submissions = append(f.Submissions, s)
	}
	return ids
}

// leaveOutcomes leaves jobs that have ended in every way, and jobs that wait for a retry.
func (s *scenario) leaveOutcomes(r *run, name string) {
	named := func(id, payload string) *submission { return plainJob(name+"-"+id, payload) }
	awaitFailure := func(f *flow, id string) {
		r.eventually(func() int { return r.lookUp(f, id).Attempts }).Should(gomega.Equal(1), id)
	}
	for _, f := range []*flow{s.plain, s.orders} {
		r.awaitState(f, confirmed, r.submit(f, jobsOfEveryForm(name)...)...)
		rejected := r.submit(f, named("dead", rejectedPayload), named("dropped", rejectedPayload))
		r.awaitState(f, deadLettered, rejected...)
		r.call(f, http.MethodDelete, fmt.Sprint("dead-letters/", r.lookUp(f, rejected[1]).Sequence))
		// Without job options, a release forgets a back-off when it restarts.
		if s.has(jobOptions) || name == "late" {
			awaitFailure(f, r.submit(f, named("retrying", failingPayload))[0])
		}
	}
	f := s.orders
	r.awaitState(f, confirmed, r.submit(f, named("binary", strings.Repeat("\x00\xff", 1800)))...)
	delayed := r.submit(f, named("delayed", "delayed").withOptions(), named("cancelled", "cancelled").withOptions())
	if s.has(jobOptions) {
		r.call(f, http.MethodDelete, jobPath(delayed[1]))
		awaitFailure(f, r.submit(f, named("checkpoint", checkpointingPayload))[0])
	}
	if s.has(erasures) {
		id := r.submit(f, named("erased", "personal data"))[0]
		r.awaitState(f, confirmed, id)
		r.call(f, http.MethodPost, jobPath(id)+"/erase")
		f.Erased = append(f.Erased, jobPath(id)+"/payload", jobPath(id)+"/result")
	}
}

func (s *scenario) leaveFinishedBatches(r *run) {
	if !s.has(batches) {
		return
	}
	for _, f := range []*flow{s.plain, s.orders} {
		r.awaitState(f, confirmed, r.submit(f, plainJob("good", "good").with("Batch", "done"))...)
		r.awaitState(f, deadLettered, r.submit(f,
			plainJob("bad", rejectedPayload).with("Batch", "done"), plainJob("typo", rejectedPayload).with("Batch", "corrected"))...)
		r.call(f, http.MethodPost, "batches/done/close")
		r.call(f, http.MethodPost, "batches/corrected/close")
	}
}

func (s *scenario) triggerSchedule(r *run, name, state string) {
	if s.has(schedules) {
		r.awaitState(s.orders, state, decode[jobState](s.t, r.call(s.orders, http.MethodPost, "schedules/"+name+"/run?request=once")).ID)
	}
}

// createOutboxes returns the manifests of a source for each SDK's table. From 0.8 on, a source
// registers its flow there, and the flow's queue records that it had one.
func (s *scenario) createOutboxes() (manifests []string) {
	for _, f := range s.tasks {
		if !s.has(outboxRows) || s.dsn == "" || f.Language == "celery" {
			continue
		}
		outbox := []string{s.program, "outbox", f.Name, "--table", f.Name + "_outbox"}
		f.Outbox = string(s.runClient(outbox))
		s.execute(string(s.runClient(append(outbox, "--sql"))))
		manifests = append(manifests, f.outboxManifests(s.dsn)...)
	}
	return manifests
}

func (f *flow) outboxManifests(dsn string) []string {
	return []string{fmt.Sprintf(secretManifest, f.Name+"-outbox", dsn), "\n" + f.Outbox + "---"}
}

// leaveOutboxRows lets each SDK insert tasks into a table that no source reads now.
func (s *scenario) leaveOutboxRows() {
	for _, f := range s.tasks {
		if f.Outbox == "" {
			continue
		}
		// Only this environment has a driver for PostgreSQL.
		python := strings.TrimSpace(string(s.runClient([]string{current.path("hack/conda-tool.sh"), absolute(s.t, current.path("sdk/conda-packages-newest.txt"))})))
		f.OutboxJobs = strings.Fields(string(s.runClient(s.programs.command(s.t, f.Language, "outbox"), "PATH="+python+":"+os.Getenv("PATH"))))
		if s.has(outboxActions) { // a release that took it for a job would have one too many
			s.execute(`INSERT INTO ` + f.Name + `_outbox (payload, attributes) VALUES ('', '{"workpulling-id": "unknown", "@action": "cancel"}')`)
		}
	}
}

// leaveLimitedJobs leaves a table of tasks, a failure job that waits for its retry, and both kinds of unique job.
func (s *scenario) leaveLimitedJobs(r *run) {
	f := s.limited
	if f == nil {
		return
	}
	booking := func(id, payload string) *submission {
		return &submission{Body: []byte(payload), Header: http.Header{
			"Ce-Specversion": {"1.0"}, "Ce-Type": {limitedTask}, "Ce-Source": {"/shop"}, "Ce-Id": {id},
		}}
	}
	r.awaitState(f, deadLettered, r.submit(f, booking("dead", rejectedPayload).with("Key", "tenant"))...)
	r.eventually(func() int {
		answer, err := r.request(f, http.MethodGet, "jobs?id="+url.QueryEscape(protocol.FailureJobPrefix), nil, nil)
		if err != nil {
			return 0
		}
		attempts := 0
		for _, job := range decode[struct {
			Items []jobState `json:"items"`
		}](s.t, answer).Items {
			attempts += job.Attempts
		}
		return attempts
	}).Should(gomega.Equal(1), "the attempts of the failure job")
	for n, name := range []string{"true", "name=article-7"} {
		call := func(id string) *submission {
			return booking(fmt.Sprint(id, n), `{"account": 7}`).with("Unique", name).with("Delay", "86000h")
		}
		again := call("again")
		again.ID = r.submit(f, call("unique"))[0]
		f.Merges = append(f.Merges, again)
	}
	if s.has(recordedStarts) {
		charge := booking("started", "{}")
		charge.Header.Set("Ce-Type", onceTask)
		r.submit(f, charge)
		r.eventually(func() string { return string(r.call(f, http.MethodGet, "status")) }).Should(gomega.ContainSubstring(`"attempts":2`))
	}
}

// leaveRunningAndWaitingJobs fills the only slot of each pool, so every later job waits.
func (s *scenario) leaveRunningAndWaitingJobs(r *run) {
	for _, f := range []*flow{s.plain, s.orders} {
		job := plainJob("running", endlessPayload)
		if f == s.orders && s.has(jobOptions) {
			job.with("Key", "tenant")
		}
		id := r.submit(f, job)[0]
		r.eventually(func() []delivery { return s.deliveries(obeyPayloads, f) }).Should(gomega.ContainElement(gomega.HaveField("ID", id)))
		r.submit(f, jobsOfEveryForm("waiting")...)
	}
	if s.large != nil {
		job := plainJob("large", "0123456789")
		job.Copies = 8<<20/len(job.Body) + 1
		r.submit(s.large, job)
	}
	if s.has(jobOptions) {
		s.orders.Ordered = r.submit(s.orders, plainJob("next", "next").with("Key", "tenant").with("Priority", "low"))
	}
}

// leaveWaitingBatches leaves every kind of batch record, and a replacement that keeps its place in a strict key.
func (s *scenario) leaveWaitingBatches(r *run) {
	if !s.has(batches) {
		return
	}
	const rows = 70 // more than one record of members holds
	f := s.orders
	for n := range rows {
		r.submit(f, plainJob(fmt.Sprint("row", n), "row").with("Batch", "rows"))
	}
	r.call(f, http.MethodDelete, jobPath(r.submit(f, plainJob("cancelled-row", "row").with("Batch", "rows"))[0]))
	r.submit(s.plain, plainJob("row", "row").with("Batch", "rows"))

	inKey := func(id, payload string) *submission {
		return plainJob(id, payload).with("Key", "tenant").with("Batch", "ordered")
	}
	f.Ordered = append(f.Ordered, r.submit(f, inKey("first", "old"), inKey("second", "second"))...)
	if s.has(replacements) {
		r.submit(f, inKey("first", "first").with("Replace", "true"))
		// This job stays in its own batch, which is held open until the batch rows is closed.
		r.submit(f, plainJob("typo", "fixed").with("Batch", "rows").with("Replace", "true"))
	}
	if s.has(finalSteps) {
		f.Ordered = append(f.Ordered, r.post(f, plainJob("step", "final step").with("After", "ordered")).ID)
	}
	if s.has(parents) {
		sum := sha256.Sum256([]byte("row"))
		id := fmt.Sprintf("member-%x-0", sum[:12])
		r.post(f, plainJob(id, "row").with("Batch", "of-a-job").with("Fan-Out", "without-step").with("Parent", url.PathEscape(f.Ordered[0])))
	}
}

// leaveIntents adds a flow with a job that only an intent ties to its batch. Whether a kill leaves
// such a job is a matter of chance, so that flow has runs of its own.
func (s *scenario) leaveIntents() {
	if !s.has(intents) {
		return
	}
	f := &flow{Name: "scans", Spec: []string{keepResults}}
	s.flows = append(s.flows, f)
	alone := *s.installation
	alone.flows = []*flow{f}
	for range 50 {
		alone.start().killAmidSubmissions(f)
		left := contentsOf(s.t, alone.export(f))
		members := slices.DeleteFunc(left.Metadata, func(m queue.Metadata) bool { return !strings.HasPrefix(m.Key, "j/") }) // see docs/design/batches.md
		if len(members) < len(left.Records) {
			return
		}
	}
	s.t.Fatal("no kill fell between storing a job and adding it to its batch")
}

// killAmidSubmissions kills the run while several submitters are adding files to a batch.
func (r *run) killAmidSubmissions(f *flow) {
	var submitters sync.WaitGroup
	defer submitters.Wait()
	defer r.stop(os.Kill)
	var files atomic.Int32
	r.call(f, http.MethodGet, "batches") // waits until the flow has loaded them
	for range 16 {
		submitters.Go(func() {
			for {
				name := rand.Text() + ".pdf"
				header := http.Header{
					"Ce-Specversion": {"1.0"}, "Ce-Type": {"scan"}, "Ce-Source": {"/shop"}, "Ce-Id": {name},
					"Ce-Workpullingfile": {name}, "Workpulling-Batch": {"scans"},
				}
				if _, err := r.request(f, http.MethodPost, "jobs", header, []byte("scan")); err != nil {
					return
				}
				files.Add(1)
			}
		})
	}
	gomega.NewWithT(r.t).Eventually(files.Load, time.Minute, time.Millisecond).Should(gomega.BeNumerically(">=", 5))
}
