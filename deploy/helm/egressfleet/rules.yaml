# The alerts, for Prometheus as it is and for the chart's PrometheusRule. Each has a page in docs/runbooks and is shown
# to fire and not to fire by testsuite/integration/alerts; docs/operations/alerts.md is the list.
#
# Several processes of the role api tell the same, so "max". What a worker notes of a sweep is true until another one
# notes a newer one, so "and on (...) ... == max".
groups:
  - name: egressfleet
    rules:
      - alert: EgressfleetNoWorkers
        expr: |
          (sum(temporal_num_pollers{task_queue="egressfleet", poller_type=~"workflow_.*"}) or vector(0)) < 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No worker asks Temporal for work
          description: >-
            No process that Prometheus scrapes polls the task queue egressfleet. Proxies go on serving; nothing is made,
            replaced, deleted or probed.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/runbooks/no-workers.md

      - alert: EgressfleetWorkflowTaskFailures
        expr: |
          sum by (workflow_type, failure_reason) (increase(temporal_workflow_task_execution_failed_total[15m])) > 0
            or sum by (workflow_type, failure_reason) (temporal_workflow_task_execution_failed_total
            unless temporal_workflow_task_execution_failed_total offset 15m) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A worker cannot carry on a workflow of type {{ $labels.workflow_type }}
          description: >-
            Workflow tasks fail ({{ $labels.failure_reason }}) and are tried again. The workflow waits until a worker can
            replay it; its instance goes on.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/runbooks/workflow-task-failures.md

      - alert: EgressfleetGCRefused
        expr: |
          max by (provider) (egressfleet_gc_refused and on (job, instance, provider) (egressfleet_gc_timestamp_seconds
            == on (provider) group_left () max by (provider) (egressfleet_gc_timestamp_seconds))) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: The collection of orphans of {{ $labels.provider }} was refused
          description: It would have deleted more than can be right, and deleted nothing.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/runbooks/gc-refused.md

      - alert: EgressfleetBreakerOpen
        expr: |
          max by (provider) (egressfleet_health_breaker_open and on (job, instance, provider) (egressfleet_health_timestamp_seconds
            == on (provider) group_left () max by (provider) (egressfleet_health_timestamp_seconds))) == 1
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: More than half of the proxies of {{ $labels.provider }} fail their probes
          description: None is replaced for bad health while so many fail at once.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/runbooks/breaker-open.md

      - alert: EgressfleetStuckDeleting
        expr: max by (provider) (egressfleet_proxies_stuck_deleting) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} proxies of {{ $labels.provider }} are being deleted for longer than their deadline'
          description: The removal is asked for again and again; what is at the backend goes on and costs.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/runbooks/stuck-deleting.md

      - alert: EgressfleetQuotaExceeded
        expr: sum by (provider) (max by (provider, phase) (egressfleet_proxies{reason="QuotaExceeded"})) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} proxies of {{ $labels.provider }} wait for quota or capacity'
          description: Each asks again every five minutes.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/runbooks/quota.md

      - alert: EgressfleetTargetDown
        expr: |
          max by (provider, target) (egressfleet_provider_target_up and on (job, instance, provider)
            (egressfleet_provider_check_timestamp_seconds
            == on (provider) group_left () max by (provider) (egressfleet_provider_check_timestamp_seconds))) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Target {{ $labels.target }} of {{ $labels.provider }} cannot be used
          description: Its last checks say that it is not ready. Nothing is made or deleted there.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/runbooks/target-down.md

      - alert: EgressfleetSnapshotStale
        expr: egressfleet_discovery_snapshot_age_seconds > 30
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Discovery of {{ $labels.instance }} serves an old list
          description: A list that is older than a minute is served to nobody, and clients get 503.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/runbooks/snapshot-stale.md

      - alert: EgressfleetScheduleNotRun
        expr: |
          time() - max by (schedule) (egressfleet_schedule_last_success_timestamp_seconds)
            > 3 * max by (schedule) (egressfleet_schedule_interval_seconds)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Nothing that the schedule {{ $labels.schedule }} begins has ended well for three of its intervals
          description: It is paused, its runs fail, or nobody takes them up.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/runbooks/schedule-not-run.md

      - alert: EgressfleetOpenProxy
        expr: max by (provider) (egressfleet_proxies_open) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} proxies of {{ $labels.provider }} let strangers in'
          description: Scanners find an open proxy within hours. It stays in discovery.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/runbooks/open-proxy.md
