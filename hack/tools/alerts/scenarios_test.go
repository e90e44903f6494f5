package alerts

import (
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"testing"
)

// series maps a metric, without "workpulling_", to its samples in promtool's notation, one a minute. A
// single number is constant, and "" removes the series. Further labels follow the name after a comma.
type series map[string]string

// idle is a healthy flow with one worker and no jobs.
var idle = series{
	`up,job="workpulling-producer"`: "1", `flow_phase,phase="Running"`: "1", `flow_phase,phase="Failed"`: "0",
	"flow_member_active": "1", "flow_queue_available": "1", "flow_queue_full": "0", "flow_stalled": "0", "flow_suspended": "0",
	"flow_backlog_jobs": "0", "flow_backlog_max_jobs": "100", "flow_backlog_bytes": "0", "flow_backlog_max_bytes": "1000",
	"flow_delayed_jobs": "0", "flow_in_flight_jobs": "0", "flow_oldest_backlog_age_seconds": "0", "flow_bound_workers": "1",
	"flow_volume_size_bytes": "1000", "flow_volume_available_bytes": "900", "flow_dead_letters": "0", "flow_paused_revisions": "0",
	"flow_confirmed_jobs_total": "0", "flow_nacked_jobs_total": "0", "flow_timed_out_jobs_total": "0",
	"flow_lost_volatile_jobs": "0", "flow_regressed_jobs": "0",
	"worker_registered": "1", "worker_hung_handlers": "0", "worker_handler_timeout_seconds": "60",
}

func (s series) with(changes series) series {
	changed := maps.Clone(s)
	maps.Copy(changed, changes)
	return changed
}

var (
	asleep  = idle.with(series{"flow_bound_workers": "0", "worker_registered": "", "worker_hung_handlers": "", "worker_handler_timeout_seconds": ""})
	waiting = series{"flow_backlog_jobs": "9", "flow_oldest_backlog_age_seconds": "0+60x180"}
)

// runnable is absent from idle, as it is from a producer of the first release.
const runnable = `flow_jobs,state="runnable"`

// scenarios last three hours. fires names every alert that fires in that time, without "Workpulling",
// and ends says that none is left at the end.
var scenarios = map[string]struct {
	series series
	fires  string
	ends   bool
}{
	"idle":               {series: idle},
	"pool asleep":        {series: asleep},
	"asleep until retry": {series: asleep.with(series{"flow_backlog_jobs": "2", "flow_delayed_jobs": "2"})},
	"pool wakes":         {series: idle.with(series{"flow_backlog_jobs": "0x9 3x4 0x170", "flow_bound_workers": "0x14 1x170"})},
	"suspended":          {series: asleep.with(waiting).with(series{"flow_suspended": "1", "flow_backlog_max_jobs": "9", "flow_paused_revisions": "1"})},
	"suspended, bound":   {series: idle.with(waiting).with(series{"flow_suspended": "1"})},
	"jobs of hours":      {series: idle.with(waiting).with(series{"flow_in_flight_jobs": "1", "worker_handler_timeout_seconds": "14400"})},
	"no backlog allowed": {series: idle.with(series{"flow_backlog_max_jobs": "0", "flow_backlog_jobs": "1", "flow_delayed_jobs": "1"})},
	"standby":            {series: idle.with(series{`flow_member_active,pod="standby"`: "0"})},
	"standby down":       {series: idle.with(series{`up,job="workpulling-producer",pod="standby"`: "0"})},
	"operator alone":     {series: series{"operator_flow_connected": "1", "operator_flow_lost_jobs": "0"}},
	"deleted":            {series: series{"flow_member_active": "1x9 stale", `flow_phase,phase="Running"`: "1x9 stale"}},
	"counters reset": {series: idle.with(series{
		"flow_confirmed_jobs_total": "9000+100x60 0+100x120", "flow_nacked_jobs_total": "900+1x60 0+1x120", "flow_timed_out_jobs_total": "50x60 0x120",
	})},

	"asleep until tomorrow":     {series: asleep.with(series{"flow_backlog_jobs": "9", "flow_delayed_jobs": "9", runnable: "0"})},
	"asleep under a rate limit": {series: asleep.with(waiting).with(series{runnable: "0"})},
	"idle under a rate limit":   {series: idle.with(waiting).with(series{runnable: "0"})},
	"ordered keys":              {series: idle.with(waiting).with(series{"flow_in_flight_jobs": "3", runnable: "0"})},
	"callbacks under way":       {series: idle.with(series{"flow_pending_callbacks": "5", "flow_callback_failing": "0x9 1x4 0x170"})},

	"runnable jobs, no workers":   {series: asleep.with(waiting).with(series{runnable: "1"}), fires: "NoWorkers BacklogOld"},
	"runnable jobs, idle workers": {series: idle.with(waiting).with(series{runnable: "1"}), fires: "FlowStalled BacklogOld"},
	"blocked key":                 {series: idle.with(waiting).with(series{runnable: "0", "flow_dead_letters": "1", "flow_blocked_keys": "1"}), fires: "DeadLetters KeysBlocked"},
	"invalid schedule":            {series: idle.with(series{`flow_problem,reason="ScheduleInvalid"`: "1x60 stale"}), fires: "ScheduleInvalid", ends: true},
	"held-up schedule":            {series: idle.with(series{`flow_problem,reason="ScheduleHeldUp"`: "1"})},
	"every job delayed":           {series: idle.with(series{"flow_handlers_delaying": "1x60 0x120"}), fires: "HandlersDelaying", ends: true},
	"short delays":                {series: idle.with(series{"flow_handlers_delaying": "0x9 1x20 0x150"})},
	"callback fails":              {series: idle.with(series{"flow_pending_callbacks": "5", "flow_callback_failing": "1x60 0x120"}), fires: "CallbackFailing", ends: true},

	"source reads":      {series: series{"operator_source_ready": "1", `source_state,reason="Reading"`: "1", "source_set_aside": "0"}},
	"source paused":     {series: series{"operator_source_ready": "1", `source_state,reason="Paused"`: "1"}},
	"source restarts":   {series: series{"operator_source_ready": "1x9 0x2 1x170"}},
	"no source pod":     {series: series{"operator_source_ready": "0x60 1x120"}, fires: "SourceFailing", ends: true},
	"broker away":       {series: series{`source_state,reason="BrokerUnreachable"`: "1"}, fires: "SourceFailing"},
	"read-ahead full":   {series: series{"source_read_ahead_blocked": "1x60 0x120"}, fires: "SourceBlocked", ends: true},
	"briefly blocked":   {series: series{"source_read_ahead_blocked": "0x9 1x5 0x170"}},
	"broker fills":      {series: series{"source_depth": "0+20x90 1800-20x90"}, fires: "SourceBacklogGrowing", ends: true},
	"outbox uncounted":  {series: series{"source_depth": "100000"}, fires: "SourceBacklogGrowing"},
	"one large batch":   {series: series{"source_depth": "0x30 50000-100x150"}},
	"paused source":     {series: series{"source_depth": "0+20x180", `source_state,reason="Paused"`: "1"}},
	"message too large": {series: series{"operator_source_ready": "1", "source_set_aside": "1"}, fires: "SourceFailing"},

	"producer unreachable": {series: series{`up,job="workpulling-producer"`: "0"}, fires: "ProducerDown"},
	"only standbys":        {series: series{"flow_member_active": "0"}, fires: "ProducerDown"},
	"no pod, by operator":  {series: series{"operator_flow_connected": "0"}, fires: "ProducerDown"},
	"no pod, by workers":   {series: series{"worker_registered": "0"}, fires: "ProducerDown"},
	"halted":               {series: idle.with(series{`flow_phase,phase="Running"`: "0", `flow_phase,phase="Failed"`: "1"}), fires: "FlowStalled"},
	"queue fails":          {series: idle.with(series{"flow_queue_available": "0"}), fires: "FlowStalled"},
	"workers take nothing": {series: idle.with(waiting), fires: "FlowStalled BacklogOld"},
	"no workers":           {series: asleep.with(waiting), fires: "NoWorkers BacklogOld"},
	"too few workers":      {series: idle.with(waiting).with(series{"flow_in_flight_jobs": "4"}), fires: "BacklogOld"},
	"failures across a reset": {
		series: idle.with(series{"flow_confirmed_jobs_total": "0+10x9 0+10x9 0+10x9 90x160", "flow_nacked_jobs_total": "0+9x9 0+9x9 0+9x9 81x160"}),
		fires:  "HandlersFailing", ends: true,
	},
	"revision paused": {series: idle.with(series{"flow_paused_revisions": "1", "flow_backlog_jobs": "3", "flow_delayed_jobs": "3"}), fires: "HandlersFailing"},
	"the failing task is suspended": {
		series: idle.with(series{"flow_paused_revisions": "1", "flow_backlog_jobs": "3", "flow_wanted_slots": "0", runnable: "0"}),
	},
	"every job fails": {
		series: idle.with(series{"flow_paused_revisions": "1", "flow_stalled": "1", "flow_backlog_jobs": "3"}), fires: "FlowStalled HandlersFailing",
	},
	"one hang":      {series: idle.with(series{"worker_hung_handlers": "1"}), fires: "HandlersHung"},
	"short hangs":   {series: idle.with(series{"flow_timed_out_jobs_total": "0x9 1x4 2x4 3x170"}), fires: "HandlersHung", ends: true},
	"backlog bytes": {series: idle.with(series{"flow_backlog_bytes": "850"}), fires: "QueueNearlyFull"},
	"volume":        {series: idle.with(series{"flow_volume_available_bytes": "150"}), fires: "QueueNearlyFull"},
	"database full": {series: idle.with(series{"flow_queue_full": "1"}), fires: "QueueNearlyFull"},
	"suspended, filling": {
		series: asleep.with(waiting).with(series{"flow_suspended": "1", "flow_intake_open": "1", "flow_backlog_max_jobs": "9"}), fires: "QueueNearlyFull",
	},
	"suspended, closed": {series: idle.with(series{"flow_suspended": "1", "flow_intake_open": "0", "flow_queue_full": "1"})},
	"dead letter":       {series: idle.with(series{"flow_dead_letters": "1x30 0x150"}), fires: "DeadLetters", ends: true},
	"regressed":         {series: idle.with(series{"flow_regressed_jobs": "7"}), fires: "JobsLost"},
	"loss rises":        {series: idle.with(series{"flow_lost_volatile_jobs": "0x70 3x110"}), fires: "JobsLost", ends: true},
	"loss appears":      {series: idle.with(series{"flow_lost_volatile_jobs": "_x70 3x110"}), fires: "JobsLost", ends: true},
	"loss after a reset": {
		series: idle.with(series{"flow_lost_volatile_jobs": "9x160 0x5 2x20"}), fires: "JobsLost",
	},
	"loss with a new leader": {
		series: series{`operator_flow_lost_jobs,pod="a"`: "0x20 3x130 stale", `operator_flow_lost_jobs,pod="b"`: "_x160 3x30"},
		fires:  "JobsLost", ends: true,
	},
}

// TestScenarios evaluates the unchanged rules with promtool.
func TestScenarios(t *testing.T) {
	promtool := findPromtool(t)
	// Each scenario is a flow of one test, because promtool's time goes by tests, not by series.
	var input, checks strings.Builder
	expect := func(expr, flow string, alerts []string) {
		fmt.Fprintf(&checks, "  - eval_time: 3h\n    expr: group by (alertname) (%s)\n    exp_samples:\n",
			fmt.Sprintf(expr, fmt.Sprintf(`ALERTS{alertstate="firing",namespace="shop",flow=%q}`, flow)))
		for _, alert := range alerts {
			fmt.Fprintf(&checks, "    - {labels: '{alertname=\"Workpulling%s\"}', value: 1}\n", alert)
		}
	}
	for flow, scenario := range scenarios {
		for key, values := range scenario.series {
			if values == "" {
				continue
			}
			name, labels, _ := strings.Cut(key, ",")
			if name != "up" {
				name = "workpulling_" + name
			}
			if !strings.Contains(values, "x") {
				values += "x180"
			}
			fmt.Fprintf(&input, "  - {series: '%s{namespace=\"shop\",flow=%q,%s}', values: '%s'}\n", name, flow, labels, values)
		}
		alerts := strings.Fields(scenario.fires)
		expect("max_over_time(%s[3h])", flow, alerts)
		if scenario.ends {
			alerts = nil
		}
		expect("%s", flow, alerts)
	}
	dir := t.TempDir()
	writeRules(t, dir, rules(t, "jobs.yaml"))
	test := write(t, dir, "test.yaml", "rule_files: [rules.yaml]\nevaluation_interval: 5m\ntests:\n- interval: 1m\n  input_series:\n"+
		input.String()+"  promql_expr_test:\n"+checks.String())
	if output, err := exec.CommandContext(t.Context(), promtool, "test", "rules", test).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, output)
	}
}

func findPromtool(t *testing.T) string {
	t.Helper()
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("promtool is not installed; Debian has it in the package prometheus")
	}
	return promtool
}
