package telemetry

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
)

// scrapeLimit bounds how long a scrape waits for the controller.
const scrapeLimit = 5 * time.Second

// Producer collects one Producer's figures at each scrape.
type Producer struct {
	stats func(context.Context) (endpoint.ProducerStats, error)
	all   []*prometheus.Desc

	phase, backlogJobs, backlogBytes, delayed, inFlight, deadLetters, oldest, freeDemand, grants, dirty, isolated *prometheus.Desc
	memory, workers, queueUp, queueFull, withheld, lost                                                           *prometheus.Desc
	tracked, streams, workerJobs, busiest, epoch, sessionAge, orphans, quarantined, paused, pauses, failures      *prometheus.Desc
	accepting                                                                                                     *prometheus.Desc
	stalled, suspended, maxJobs, maxBytes, regressed, timedOut                                                    *prometheus.Desc
	awaited, adopted, claimed                                                                                     *prometheus.Desc
	accepted, confirmed, deadLettered, redelivered, nacked, handedBack, dropped, refused                          *prometheus.Desc
	taskAttempts, taskDuration, taskWait                                                                          *prometheus.Desc
	failingKeys, fullKeys, delaying                                                                               *prometheus.Desc
	jobs, wantedSlots, blockedKeys, cancelled, expired, results, resultBytes, resultsOmitted, resultsEvicted      *prometheus.Desc
}

// NewProducer returns a collector that reads stats, which may fail: the figures are then left out of the scrape.
func NewProducer(stats func(context.Context) (endpoint.ProducerStats, error)) *Producer {
	var all []*prometheus.Desc
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		all = append(all, prometheus.NewDesc("workpulling_flow_"+name, help, labels, nil))
		return all[len(all)-1]
	}
	p := &Producer{
		stats:        stats,
		phase:        desc("phase", "1 for the producer's current phase: Loading, Running or Failed.", "phase"),
		backlogJobs:  desc("backlog_jobs", "Stored jobs that no worker holds, those in a back-off included."),
		backlogBytes: desc("backlog_bytes", "Payload bytes of stored jobs that no worker holds."),
		maxJobs:      desc("backlog_max_jobs", "The flow's spec.backlog.maxJobs."),
		maxBytes:     desc("backlog_max_bytes", "The flow's spec.backlog.maxBytes."),
		stalled:      desc("stalled", "1 while workers are bound but cannot take the stored jobs, as in the condition DeliveryStalled."),
		suspended:    desc("suspended", "1 while the flow is suspended."),
		accepting:    desc("intake_open", "0 while a suspension or a deletion makes the flow refuse new jobs."),
		delayed:      desc("delayed_jobs", "Stored jobs that wait for a back-off or for their start time."),
		inFlight:     desc("in_flight_jobs", "Jobs that workers hold."),
		deadLetters:  desc("dead_letters", "Jobs kept for a person to decide on."),
		oldest:       desc("oldest_backlog_age_seconds", "How long the oldest due job has waited to start."),
		freeDemand:   desc("free_demand_jobs", "Jobs that workers have asked for and not received."),
		grants:       desc("open_grants", "Places reserved for submissions that have not arrived."),
		dirty:        desc("pending_settlements", "Settlements that are not durable yet."),
		isolated:     desc("isolated_settlements", "Settlements that keep failing to become durable and were set aside."),
		memory:       desc("memory_bytes", "Payload bytes in memory."),
		workers:      desc("bound_workers", "Workers with a binding."),
		awaited:      desc("awaited_workers", "Workers that may still run jobs from before the producer restarted or reloaded its queue. Redelivery waits for them."),
		queueUp:      desc("queue_available", "1 while the queue works."),
		queueFull:    desc("queue_full", "1 while the queue has no room for new jobs, because its volume, its database or the producer's memory is full, or its store is read-only. It stays 1 until there has been room for a minute, on a volume also for the largest refused job."),
		withheld:     desc("credit_withheld", "1 while no submissions are admitted because job outcomes cannot be stored."),
		tracked:      desc("tracked_workers", "Worker pods that are remembered, those without a binding included."),
		streams:      desc("tracked_streams", "Streams of workers that are open."),
		workerJobs:   desc("worker_in_flight_jobs", "Jobs that a worker holds, for the first 500 workers by registration.", "pool", "pod"),
		busiest:      desc("busiest_worker_in_flight_jobs", "The most jobs that any one worker holds."),
		epoch:        desc("epoch", "Generation of the queue's writer; each load increases it."),
		sessionAge:   desc("session_age_seconds", "Age of this controller."),
		orphans:      desc("orphaned_jobs", "Jobs stored over an hour ago whose submitter never acknowledged the receipt."),
		quarantined:  desc("quarantined_workers", "Worker pods temporarily denied jobs, by cause: flapping or violation.", "cause"),
		paused:       desc("paused_revisions", "Revisions of a pool that get only trial jobs, because all their jobs fail.", "pool"),
		pauses:       desc("revision_pauses_total", "How often a revision was paused."),
		failures:     desc("terminal_failures_total", "Terminal failures of reliable delivery, by stage.", "stage"),
		lost:         desc("lost_volatile_jobs", "Jobs that a Memory queue lost in restarts."),
		regressed:    desc("regressed_jobs", "Jobs known to be missing while the flow is halted because its queue returned to an earlier state."),
		accepted:     desc("accepted_jobs_total", "Jobs stored."),
		confirmed:    desc("confirmed_jobs_total", "Jobs confirmed."),
		deadLettered: desc("dead_lettered_jobs_total", "Jobs that became dead letters."),
		redelivered:  desc("redelivered_jobs_total", "Deliveries of jobs that had been dispatched before."),
		nacked:       desc("nacked_jobs_total", "Deliveries that a handler failed."),
		timedOut:     desc("timed_out_jobs_total", "Failed deliveries whose handler ran past its timeout."),
		handedBack:   desc("handed_back_jobs_total", "Deliveries that came back unstarted."),
		adopted:      desc("adopted_jobs_total", "Jobs that a worker reported as still running after its sidecar or the producer restarted."),
		claimed:      desc("claimed_outcomes_total", "Jobs settled by an outcome that a worker reported when it reconnected."),
		dropped:      desc("dropped_messages_total", "Messages refused or ignored, by reason.", "reason"),
		refused:      desc("refused_identities_total", "Peers and callers refused, by reason.", "reason"),

		jobs:           desc("jobs", "Unfinished jobs by state: scheduled, blocked, runnable or running.", "state"),
		wantedSlots:    desc("wanted_slots", "Handler slots for the running jobs and for those that could start within spec.wakeAheadSeconds."),
		blockedKeys:    desc("blocked_keys", "Strictly ordered keys whose jobs wait behind a dead letter."),
		failingKeys:    desc("failing_keys", "Keys whose jobs keep failing."),
		delaying:       desc("handlers_delaying", "1 while the handlers keep asking to run jobs later, and either no job succeeds or one has been delayed for ten minutes."),
		fullKeys:       desc("full_keys", "Keys that have as many unfinished jobs as spec.keys.maxJobs allows."),
		cancelled:      desc("cancelled_jobs_total", "Jobs that ended as cancelled."),
		expired:        desc("expired_jobs_total", "Jobs that became dead letters because they had not started in time."),
		results:        desc("results", "Stored results."),
		resultBytes:    desc("result_bytes", "Size of the stored results, each counted with 512 bytes more. It excludes logs and inputs."),
		resultsOmitted: desc("omitted_results_total", "Confirmed jobs whose result was too large, found no room in the queue or was not returned by the worker."),
		resultsEvicted: desc("evicted_results_total", "Results that spec.results.maxBytes removed within their retention."),

		taskAttempts: desc("task_attempts_total", "Ended attempts by CloudEvents type and outcome: confirmed, nacked, rejected, abandoned or delayed.", "type", "outcome"),
		taskDuration: desc("task_duration_seconds", "Run time of successful and failed attempts by CloudEvents type, in buckets up to 24 hours.", "type"),
		taskWait:     desc("task_wait_seconds", "Time from when a job was due to the start of its first attempt, by CloudEvents type.", "type"),
	}
	p.all = all
	return p
}

// Describe implements prometheus.Collector.
func (p *Producer) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range p.all {
		out <- desc
	}
}

// Collect implements prometheus.Collector.
func (p *Producer) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeLimit)
	defer cancel()
	if stats, err := p.stats(ctx); err == nil {
		p.emit(stats, out)
	}
}

func (p *Producer) emit(s endpoint.ProducerStats, out chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	count := func(desc *prometheus.Desc, value uint64, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(value), labels...)
	}
	for _, phase := range []delivery.Phase{delivery.PhaseLoading, delivery.PhaseRunning, delivery.PhaseFailed} {
		gauge(p.phase, flag(s.Phase == phase), string(phase))
	}
	if runtimeconfig.HasCounts(jobs.FlowState(s), uint64(s.Epoch)) {
		p.emitCounts(s, gauge)
	}
	gauge(p.maxJobs, float64(s.BacklogMaxJobs))
	gauge(p.maxBytes, float64(s.BacklogMaxBytes))
	gauge(p.stalled, flag(s.Stall != ""))
	gauge(p.delaying, flag(s.DelayReason != ""))
	gauge(p.suspended, flag(!s.Intake.Dispatch))
	gauge(p.accepting, flag(s.Intake.Open))
	gauge(p.freeDemand, float64(s.FreeDemand))
	gauge(p.grants, float64(s.OpenGrants))
	gauge(p.dirty, float64(s.DirtyConfirms))
	gauge(p.isolated, float64(s.IsolatedConfirms))
	gauge(p.memory, float64(s.MemoryBytes))
	gauge(p.workers, float64(len(s.Bindings)))
	gauge(p.awaited, float64(s.AwaitedWorkers))
	gauge(p.queueUp, flag(s.QueueAvailable && s.Failure == nil))
	gauge(p.queueFull, flag(s.RecentlyFull != nil))
	gauge(p.withheld, flag(s.CreditWithheld))
	if s.Phase != delivery.PhaseLoading { // a 0 before the load would make old losses look new
		gauge(p.lost, float64(s.LostVolatile))
	}
	gauge(p.regressed, float64(regressedJobs(s.Failure)))
	p.emitPolicies(s, gauge, count)
	p.emitTasks(s.Tasks, out)
	count(p.accepted, s.Accepted)
	count(p.confirmed, s.Confirmed)
	count(p.deadLettered, s.DeadLettered)
	count(p.cancelled, s.Cancelled)
	count(p.expired, s.Expired)
	count(p.resultsOmitted, s.ResultsOmitted)
	count(p.resultsEvicted, s.EvictedResultsTotal)
	count(p.redelivered, s.Redelivered)
	count(p.nacked, s.Nacked)
	count(p.timedOut, s.Abandoned)
	count(p.handedBack, s.HandedBack)
	count(p.adopted, s.Adopted)
	count(p.claimed, s.Claimed)
	for reason, n := range s.Dropped {
		count(p.dropped, n, reason)
	}
	for label, n := range s.Refused {
		count(p.refused, n, string(label))
	}
}

// emitCounts emits the gauges that describe what the queue holds.
func (p *Producer) emitCounts(s endpoint.ProducerStats, gauge func(*prometheus.Desc, float64, ...string)) {
	gauge(p.backlogJobs, float64(s.BacklogJobs+s.DelayedJobs))
	gauge(p.backlogBytes, float64(s.BacklogBytes))
	gauge(p.delayed, float64(s.DelayedJobs))
	gauge(p.inFlight, float64(s.InFlight))
	gauge(p.jobs, float64(s.Jobs.Scheduled), string(delivery.JobScheduled))
	gauge(p.jobs, float64(s.Jobs.Blocked), string(delivery.JobBlocked))
	gauge(p.jobs, float64(s.Jobs.Runnable), string(delivery.JobRunnable))
	gauge(p.jobs, float64(s.Jobs.Running), string(delivery.JobRunning))
	gauge(p.wantedSlots, float64(s.WantedSlots))
	gauge(p.blockedKeys, float64(s.BlockedKeys))
	gauge(p.failingKeys, float64(s.FailingKeys))
	gauge(p.fullKeys, float64(s.FullKeys))
	gauge(p.results, float64(s.Results.Results))
	gauge(p.resultBytes, float64(s.Results.Bytes))
	gauge(p.deadLetters, float64(s.DeadLetters))
	gauge(p.oldest, s.OldestBacklogAge.Seconds())
	gauge(p.orphans, float64(s.Orphans))
}

// regressedJobs returns how many jobs a failure, which may be nil, shows to be missing.
func regressedJobs(failure *delivery.Failed) int64 {
	if failure == nil {
		return 0
	}
	if regressed, ok := errors.AsType[*queue.RegressedError](failure.Cause); ok {
		return regressed.Lost()
	}
	return 0
}

// mostWorkers bounds the series of single workers.
const mostWorkers = 500

func (p *Producer) emitPolicies(s endpoint.ProducerStats, gauge func(*prometheus.Desc, float64, ...string), count func(*prometheus.Desc, uint64, ...string)) {
	gauge(p.tracked, float64(s.TrackedWorkers))
	gauge(p.streams, float64(s.TrackedStreams))
	gauge(p.epoch, float64(s.Epoch))
	gauge(p.sessionAge, s.SessionAge.Seconds())
	type worker struct{ pool, pod string }
	busiest, held := 0, map[worker]int{}
	for i, b := range s.Bindings {
		busiest = max(busiest, b.InFlight)
		if i < mostWorkers {
			held[worker{b.Worker.Pool, b.Worker.PodName}] += b.InFlight // two pods of one name, for a moment
		}
	}
	for w, jobs := range held {
		gauge(p.workerJobs, float64(jobs), w.pool, w.pod)
	}
	gauge(p.busiest, float64(busiest))
	flapping := 0
	for _, q := range s.Quarantined {
		if q.Flapping {
			flapping++
		}
	}
	gauge(p.quarantined, float64(flapping), "flapping")
	gauge(p.quarantined, float64(len(s.Quarantined)-flapping), "violation")
	paused := map[string]int{}
	for _, b := range s.Bindings {
		paused[b.Worker.Pool] += 0
	}
	for _, r := range s.Paused {
		paused[r.Pool]++
	}
	for pool, n := range paused {
		gauge(p.paused, float64(n), pool)
	}
	count(p.pauses, s.Pauses)
	for _, stage := range []delivery.Stage{
		delivery.StageLoad, delivery.StageStore, delivery.StageAccept, delivery.StageConfirm, delivery.StageProtocol,
	} {
		count(p.failures, s.Failures[stage], string(stage))
	}
}

// Answers counts the intake's answers by status.
type Answers struct{ vector *prometheus.CounterVec }

// NewAnswers registers the counter.
func NewAnswers(registry prometheus.Registerer) *Answers {
	a := &Answers{vector: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "workpulling_intake_answers_total", Help: "Answers of the HTTP intake, by status code.",
	}, []string{"code"})}
	registry.MustRegister(a.vector)
	return a
}

// Count counts one answer.
func (a *Answers) Count(status int) { a.vector.WithLabelValues(strconv.Itoa(status)).Inc() }
