# Alerts about jobs. Each has a page in docs/runbooks. They need the labels that podmonitors.yaml adds.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: workpulling-jobs
spec:
  groups:
    - name: workpulling-jobs
      rules:
        # Only the producer that owns the queue has a phase. A pod that does not exist has no target, so the
        # operator and the workers are asked too.
        - alert: WorkpullingProducerDown
          expr: |
            group by (namespace, flow) (
              up{job="workpulling-producer"} == 0
              or workpulling_flow_member_active == 0
              or workpulling_operator_flow_connected == 0
              or workpulling_worker_registered == 0
            )
            unless on (namespace, flow) workpulling_flow_phase
          for: 5m
          labels:
            severity: critical
          annotations:
            # The target of workpulling run serves many flows, so it has no label flow.
            summary: >-
              {{ if $labels.flow }}Flow {{ $labels.namespace }}/{{ $labels.flow }} has no active producer.
              {{- else }}A target of the job workpulling-producer, such as workpulling run, is down.{{ end }}
            description: No job is stored or delivered, or Prometheus cannot reach the producer.
            runbook: docs/runbooks/WorkpullingProducerDown.md
        # A job in flight is progress, however long it runs. Here and below, jobs that are scheduled or blocked raise no
        # alert. "unless … runnable == 0" leaves the rules in force if that metric is missing.
        - alert: WorkpullingFlowStalled
          expr: |
            group by (namespace, flow) (
              workpulling_flow_stalled == 1
              or workpulling_flow_phase{phase!="Running"} == 1
              or workpulling_flow_queue_available == 0
              or (
                workpulling_flow_backlog_jobs > workpulling_flow_delayed_jobs
                and workpulling_flow_bound_workers > 0
                and workpulling_flow_in_flight_jobs == 0
                unless increase(workpulling_flow_confirmed_jobs_total[5m]) > 0
                unless on (namespace, flow) workpulling_flow_jobs{state="runnable"} == 0
              )
            )
            unless on (namespace, flow) workpulling_flow_suspended == 1
          for: 10m
          labels:
            severity: critical
          annotations:
            summary: Flow {{ $labels.namespace }}/{{ $labels.flow }} does not deliver jobs.
            description: The flow is halted, its queue fails, every job fails, or none of its workers takes jobs.
            runbook: docs/runbooks/WorkpullingFlowStalled.md
        - alert: WorkpullingNoWorkers
          expr: |
            max by (namespace, flow) (
              workpulling_flow_backlog_jobs - workpulling_flow_delayed_jobs > 0
              and workpulling_flow_bound_workers == 0
            )
            unless on (namespace, flow) workpulling_flow_jobs{state="runnable"} == 0
            unless on (namespace, flow) workpulling_flow_suspended == 1
          for: 10m
          labels:
            severity: critical
          annotations:
            summary: Flow {{ $labels.namespace }}/{{ $labels.flow }} has waiting jobs and no workers.
            description: '{{ $value | humanize }} jobs are waiting.'
            runbook: docs/runbooks/WorkpullingNoWorkers.md
        # A job may have to wait for a running one, so the limit grows with the handler timeout.
        - alert: WorkpullingBacklogOld
          expr: |
            max by (namespace, flow) (workpulling_flow_oldest_backlog_age_seconds) > 1800
            unless max by (namespace, flow) (workpulling_flow_oldest_backlog_age_seconds)
              <= max by (namespace, flow) (workpulling_worker_handler_timeout_seconds)
            unless on (namespace, flow) workpulling_flow_jobs{state="runnable"} == 0
            unless on (namespace, flow) workpulling_flow_suspended == 1
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: Flow {{ $labels.namespace }}/{{ $labels.flow }} has an old backlog.
            description: The oldest job has waited for {{ $value | humanizeDuration }}.
            runbook: docs/runbooks/WorkpullingBacklogOld.md
        # A paused revision gets too few jobs to reach the share of failures. It gets none if all are blocked, as by a suspended task.
        - alert: WorkpullingHandlersFailing
          expr: |
            (
              sum by (namespace, flow) (increase(workpulling_flow_nacked_jobs_total[10m])) >= 5
              and sum by (namespace, flow) (increase(workpulling_flow_nacked_jobs_total[10m]))
                > sum by (namespace, flow) (increase(workpulling_flow_confirmed_jobs_total[10m])) / 4
              or max by (namespace, flow) (workpulling_flow_paused_revisions) > 0
              and max by (namespace, flow) (workpulling_flow_backlog_jobs) > 0
              unless max by (namespace, flow) (workpulling_flow_wanted_slots + workpulling_flow_delayed_jobs) == 0
            )
            unless on (namespace, flow) workpulling_flow_suspended == 1
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: The handlers of flow {{ $labels.namespace }}/{{ $labels.flow }} are failing.
            description: More than a fifth of the attempts fail, or a revision is paused because all of its attempts fail.
            runbook: docs/runbooks/WorkpullingHandlersFailing.md
        - alert: WorkpullingHandlersDelaying
          expr: |
            max by (namespace, flow) (workpulling_flow_handlers_delaying) == 1
            unless on (namespace, flow) workpulling_flow_suspended == 1
          for: 30m
          labels:
            severity: warning
          annotations:
            summary: The handlers of flow {{ $labels.namespace }}/{{ $labels.flow }} keep delaying jobs.
            description: The handlers keep asking to run jobs later. A service that the app needs may be down, or no worker knows the task of a job.
            runbook: docs/runbooks/WorkpullingHandlersDelaying.md
        # The hang policies Restart and Disconnect end a hang quickly. The producer's counter outlives them.
        - alert: WorkpullingHandlersHung
          expr: |
            (
              sum by (namespace, flow) (workpulling_worker_hung_handlers) > 0
              or sum by (namespace, flow) (increase(workpulling_flow_timed_out_jobs_total[30m])) >= 3
            )
            unless on (namespace, flow) workpulling_flow_suspended == 1
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: Handlers of flow {{ $labels.namespace }}/{{ $labels.flow }} run past their timeout.
            description: A handler has not answered since its timeout, or several attempts have timed out.
            runbook: docs/runbooks/WorkpullingHandlersHung.md
        - alert: WorkpullingQueueNearlyFull
          expr: |
            max by (namespace, flow) (
              workpulling_flow_queue_full == 1
              or workpulling_flow_backlog_jobs / (workpulling_flow_backlog_max_jobs > 0) > 0.8
              or workpulling_flow_backlog_bytes / (workpulling_flow_backlog_max_bytes > 0) > 0.8
              or 1 - workpulling_flow_volume_available_bytes / workpulling_flow_volume_size_bytes > 0.8
            )
            unless on (namespace, flow) (workpulling_flow_suspended == 1 unless workpulling_flow_intake_open == 1)
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: The queue of flow {{ $labels.namespace }}/{{ $labels.flow }} is nearly full.
            description: Its backlog or storage is at {{ $value | humanizePercentage }} of the limit at which new jobs are refused.
            runbook: docs/runbooks/WorkpullingQueueNearlyFull.md
        - alert: WorkpullingDeadLetters
          expr: max by (namespace, flow) (workpulling_flow_dead_letters) > 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: Flow {{ $labels.namespace }}/{{ $labels.flow }} has dead letters.
            description: '{{ $value | humanize }} jobs will not run until they are redriven.'
            runbook: docs/runbooks/WorkpullingDeadLetters.md
        - alert: WorkpullingKeysBlocked
          expr: |
            max by (namespace, flow) (workpulling_flow_blocked_keys) > 0
            unless on (namespace, flow) workpulling_flow_suspended == 1
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: Jobs of flow {{ $labels.namespace }}/{{ $labels.flow }} wait behind dead letters.
            description: '{{ $value | humanize }} ordered keys run no job until their dead letter is redriven or dropped.'
            runbook: docs/runbooks/WorkpullingKeysBlocked.md
        - alert: WorkpullingScheduleInvalid
          expr: max by (namespace, flow) (workpulling_flow_problem{reason="ScheduleInvalid"})
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: A schedule of flow {{ $labels.namespace }}/{{ $labels.flow }} never runs.
            description: Its expression or time zone is wrong, or no worker has its task.
            runbook: docs/runbooks/WorkpullingScheduleInvalid.md
        - alert: WorkpullingCallbackFailing
          expr: max by (namespace, flow) (workpulling_flow_pending_callbacks and workpulling_flow_callback_failing == 1)
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: The callback of flow {{ $labels.namespace }}/{{ $labels.flow }} is failing.
            description: '{{ $value | humanize }} outcomes wait in the queue. Jobs still run.'
            runbook: docs/runbooks/WorkpullingCallbackFailing.md
        # A pod that does not exist has no target, so the operator is asked too.
        - alert: WorkpullingSourceFailing
          expr: |
            group by (namespace, flow, source) (
              workpulling_operator_source_ready == 0
              or workpulling_source_state{reason!~"Reading|Paused"}
              or workpulling_source_set_aside > 0
            )
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: Source {{ $labels.namespace }}/{{ $labels.source }} leaves messages at its broker.
            description: The source is not reading, or messages cannot become jobs of flow {{ $labels.flow }}.
            runbook: docs/runbooks/WorkpullingSourceFailing.md
        - alert: WorkpullingSourceBlocked
          expr: max by (namespace, flow, source) (avg_over_time(workpulling_source_read_ahead_blocked[5m])) > 0.5
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: Dead letters or jobs that cannot start keep source {{ $labels.namespace }}/{{ $labels.source }} from reading.
            description: >-
              The broker's retention applies to the unread messages. Redrive or drop the dead letters of flow
              {{ $labels.flow }}, or raise the limit that the source's condition ReadAheadBlocked names.
            runbook: docs/runbooks/WorkpullingSourceBlocked.md
        # One large batch raises the depth for a moment only, and does not fire. An outbox counts no further
        # than 100,000 rows, so its growth would be invisible from there on.
        - alert: WorkpullingSourceBacklogGrowing
          expr: |
            (
              (max by (namespace, flow, source) (min_over_time(workpulling_source_depth[15m])) > 10)
              > max by (namespace, flow, source) (min_over_time(workpulling_source_depth[15m] offset 15m))
              or max by (namespace, flow, source) (workpulling_source_depth) >= 100000 < 101000
            )
            unless on (namespace, flow, source) workpulling_source_state{reason="Paused"}
          for: 45m
          labels:
            severity: warning
          annotations:
            summary: The backlog at the broker of source {{ $labels.namespace }}/{{ $labels.source }} keeps growing.
            description: 'At least {{ $value | humanize }} messages wait, and the broker''s retention applies to them. Add workers to flow {{ $labels.flow }}.'
            runbook: docs/runbooks/WorkpullingSourceBacklogGrowing.md
        # A loss comes with a restart, so its series often begins above 0, which increase() does not see. The
        # operator's series is compared across its replicas, because a new leader repeats the total.
        - alert: WorkpullingJobsLost
          expr: |
            max by (namespace, flow) (
              workpulling_flow_regressed_jobs > 0
              or increase(workpulling_flow_lost_volatile_jobs[1h]) > 0
              or (workpulling_flow_lost_volatile_jobs > 0 unless last_over_time(workpulling_flow_lost_volatile_jobs[6h] offset 1h))
            )
            or (
              max by (namespace, flow) (workpulling_operator_flow_lost_jobs) > 0
              unless max by (namespace, flow) (workpulling_operator_flow_lost_jobs)
                == max by (namespace, flow) (last_over_time(workpulling_operator_flow_lost_jobs[6h] offset 1h))
            )
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: Flow {{ $labels.namespace }}/{{ $labels.flow }} has lost jobs.
            description: A Memory queue restarted with jobs in it, or a durable queue returned to an earlier state.
            runbook: docs/runbooks/WorkpullingJobsLost.md
