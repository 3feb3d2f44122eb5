# Alert rules, for plain Prometheus and for the chart's PrometheusRule.
# Each needs a section in docs/operations/alerts.md and test cases in testsuite/integration/alerts.
#
# Every API replica exports the same values, hence "max". A worker keeps exporting its last sweep after another
# has run a newer one, so "and on (...) ... == max" selects the newest.
#
# Scrapes may be up to two minutes apart. So a shorter window can be empty, and one sample can outlast a shorter delay.
# Beyond 2.5 minutes, EgressfleetGatewayFailing and EgressfleetHealthTargetDown lack their two samples in five minutes.
# Beyond 5 minutes, Prometheus forgets each series between scrapes, and EgressfleetNoWorkers can fire without cause.
groups:
  - name: egressfleet
    rules:
      - alert: EgressfleetNoWorkers
        expr: |
          (sum(temporal_num_pollers{task_queue="egressfleet", poller_type=~"workflow_.*"}) or vector(0)) < 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No worker is polling Temporal
          description: >-
            No scraped process polls the egressfleet task queue. Existing proxies keep serving, but none is created,
            replaced, deleted or probed.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetnoworkers

      # increase() misses the first failure, which creates the series. A failed scrape must not make it look new again.
      - alert: EgressfleetWorkflowTaskFailures
        expr: |
          sum by (workflow_type, failure_reason) (
            increase(temporal_workflow_task_execution_failed_total{task_queue="egressfleet"}[15m])) > 0
          or sum by (workflow_type, failure_reason) (
            temporal_workflow_task_execution_failed_total{task_queue="egressfleet"}
            unless last_over_time(temporal_workflow_task_execution_failed_total{task_queue="egressfleet"}[5m] offset 15m)) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Workflow tasks of type {{ $labels.workflow_type }} are failing
          description: >-
            Tasks fail with {{ $labels.failure_reason }} and are retried. The workflow is blocked until a worker can
            replay it. Its instance keeps running.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetworkflowtaskfailures

      - alert: EgressfleetGCRefused
        expr: |
          max by (provider) (egressfleet_gc_refused and on (job, instance, provider) (egressfleet_gc_timestamp_seconds
            == on (provider) group_left () max by (provider) (egressfleet_gc_timestamp_seconds))) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Garbage collection for {{ $labels.provider }} refused to delete orphans
          description: The number of orphans exceeded the safety limit, so some or all of them remain.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetgcrefused

      - alert: EgressfleetBreakerOpen
        expr: |
          max by (provider) (egressfleet_health_breaker_open and on (job, instance, provider) (egressfleet_health_timestamp_seconds
            == on (provider) group_left () max by (provider) (egressfleet_health_timestamp_seconds))) == 1
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: More than half of the proxies of {{ $labels.provider }} are failing health checks
          description: The circuit breaker is open, so unhealthy proxies are not being replaced.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetbreakeropen

      - alert: EgressfleetHealthTargetDown
        expr: sum by (target) (increase(egressfleet_health_target_failures_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The workers cannot reach the health target {{ $labels.target }}
          description: Unless a fallback target works, proxies are only checked for a response, not for carrying traffic.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleethealthtargetdown

      - alert: EgressfleetStuckDeleting
        expr: max by (provider) (egressfleet_proxies_stuck_deleting) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} proxies of {{ $labels.provider }} are past their deletion deadline'
          description: Deletion is still being retried. The instances may still be running and incurring costs.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetstuckdeleting

      # egressfleet_proxies_failing also has the errors that come after a request was accepted, and keeps them during a
      # retry. Both gauges count a request that is refused at once, so the larger is taken.
      # A Pool deletes a failed member some seconds before it creates the next, and the window bridges that gap.
      - alert: EgressfleetQuotaExceeded
        expr: |
          max by (provider) (max_over_time(egressfleet_proxies_failing{reason="QuotaExceeded"}[2m])
            or egressfleet_proxies_failing{reason="QuotaExceeded"}
            or sum by (provider) (max by (provider, phase) (egressfleet_proxies{reason="QuotaExceeded"}))) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} proxies of {{ $labels.provider }} are waiting for quota or capacity'
          description: Each proxy retries at least every five minutes.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetquotaexceeded

      - alert: EgressfleetTargetDown
        expr: |
          max by (provider, target) (egressfleet_provider_target_up and on (job, instance, provider)
            (egressfleet_provider_check_timestamp_seconds
            == on (provider) group_left () max by (provider) (egressfleet_provider_check_timestamp_seconds))) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Target {{ $labels.target }} of {{ $labels.provider }} is down
          description: The target is failing its checks. Instances cannot be created or deleted there.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleettargetdown

      # The age is infinite while a process starts, so one sample must not be enough. It counts for less than the delay,
      # unless an earlier sample confirms it.
      - alert: EgressfleetSnapshotStale
        expr: |
          egressfleet_discovery_snapshot_age_seconds > 30 and (
            time() - timestamp(egressfleet_discovery_snapshot_age_seconds) < 60
            or egressfleet_discovery_snapshot_age_seconds offset 2m > 30
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The discovery snapshot on {{ $labels.instance }} is stale
          description: Discovery returns 503 once the snapshot is more than a minute old.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetsnapshotstale

      # The age is taken at the scrape. With time(), a schedule that runs more often than the scrapes would look late.
      - alert: EgressfleetScheduleNotRun
        expr: |
          max by (schedule) (timestamp(egressfleet_schedule_last_success_timestamp_seconds))
            - max by (schedule) (egressfleet_schedule_last_success_timestamp_seconds)
            > 3 * max by (schedule) (egressfleet_schedule_interval_seconds)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Schedule {{ $labels.schedule }} has had no successful run for three intervals
          description: The schedule is paused or deleted, its runs are failing, or no worker is executing them.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetschedulenotrun

      - alert: EgressfleetOpenProxy
        expr: max by (provider) (egressfleet_proxies_open) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} proxies of {{ $labels.provider }} accept unauthorised clients'
          description: Scanners find an open proxy within hours. These proxies remain in discovery.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetopenproxy

      - alert: EgressfleetGatewayViewStale
        expr: egressfleet_gateway_view_stale == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The gateway on {{ $labels.instance }} cannot refresh its view of the fleet
          description: It uses the last known proxies until gateway.maxStale has passed. Do not restart it.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetgatewayviewstale

      # Client errors and challenges count on neither side, so that refused logins cannot hide an outage.
      - alert: EgressfleetGatewayFailing
        expr: |
          sum by (job, instance) (rate(egressfleet_gateway_requests_total{result=~"no_upstream|upstream_error"}[5m]))
            / sum by (job, instance)
            (rate(egressfleet_gateway_requests_total{result=~"ok|target_error|no_upstream|upstream_error"}[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The gateway on {{ $labels.instance }} fails {{ $value | humanizePercentage }} of requests
          description: No upstream matches these requests, or every upstream that was tried failed.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetgatewayfailing

      - alert: EgressfleetGatewayListNotLoading
        expr: egressfleet_gateway_list_error == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The gateway on {{ $labels.instance }} cannot load its upstream list
          description: It uses the previous list, but would have none after a restart.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetgatewaylistnotloading

      # Gateways share a budget, so these two fire once for all of them.
      - alert: EgressfleetGatewayBudgetLow
        expr: max by (provider, token, per) (egressfleet_gateway_budget_state{state="warning"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 80% of the traffic budget of {{ $labels.provider }}{{ $labels.token }} for this {{ $labels.per }} is used
          description: At 100%, the gateway stops its traffic until the next period.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetgatewaybudgetlow

      - alert: EgressfleetGatewayBudgetSpent
        expr: max by (provider, token, per) (egressfleet_gateway_budget_state{state="spent"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The traffic budget of {{ $labels.provider }}{{ $labels.token }} for this {{ $labels.per }} is spent
          description: The gateway carries none of its traffic until the next period, or until the budget is raised.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetgatewaybudgetspent

      - alert: EgressfleetGatewayBudgetUnknown
        expr: max by (job, instance) (egressfleet_gateway_budget_state{state="unknown"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The gateway on {{ $labels.instance }} cannot read the usage of its budgets
          description: It refuses the traffic of every budget.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetgatewaybudgetunknown

      - alert: EgressfleetGatewayBudgetError
        expr: |
          max by (job, instance) (egressfleet_gateway_budget_error) == 1
            unless on (job, instance) egressfleet_gateway_budget_state{state="unknown"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A budget of the gateway on {{ $labels.instance }} may not hold
          description: Its usage cannot be saved, or its name matches no token or provider.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetgatewaybudgeterror

      # The reason is left out, so that a change of reason does not restart the delay.
      - alert: EgressfleetPoolStalled
        expr: max by (pool) (egressfleet_pool_phase{phase="Stalled"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} is stalled
          description: It cannot get the members that it needs. Those that are ready, if any, keep serving.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetpoolstalled

      - alert: EgressfleetPoolUnavailable
        expr: max by (pool) (egressfleet_pool_unavailable) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} has too few ready members
          description: Its clients share fewer exits than the Pool should have, or have none.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetpoolunavailable

      - alert: EgressfleetPoolMembersStranded
        expr: max by (pool) (egressfleet_pool_replicas{state="stranded"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} has {{ $value }} stranded members
          description: They are down with most of their spread entry, or cannot be deleted. They may still incur costs.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetpoolmembersstranded

      - alert: EgressfleetPoolMaxAgeExceeded
        expr: max by (pool) (egressfleet_pool_max_age_exceeded) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} has members well past their maximum age
          description: Rotation is stalled or too slow, so exit IPs stay in use for longer than rotation.maxAge.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetpoolmaxageexceeded

      - alert: EgressfleetCertificateExpiring
        expr: min by (provider) (egressfleet_proxies_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A certificate of proxies on {{ $labels.provider }} expires in {{ $value | humanizeDuration }}
          description: Once it has expired, the gateway sends them no traffic.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetcertificateexpiring

      - alert: EgressfleetPoolMissing
        expr: max by (pool) (egressfleet_pool_missing_members) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} has {{ $value }} members but no workflow
          description: The members keep running and incurring costs, but no Pool rotates, replaces or deletes them.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetpoolmissing

      # Every critical problem of "egressfleet status", once for each kind, however many processes see it.
      #
      # A kind is left to a more specific critical alert only while that alert fires. Their conditions differ in
      # details, so a fixed list of exceptions would leave gaps. This rule follows the others in order to see their
      # latest state. The window bridges short breaks, such as that between two pauses of a site. The latest
      # sample stands in when the window holds no scrape.
      #
      # ProxyFailing has many causes, so it fires even beside EgressfleetOpenProxy or EgressfleetBreakerOpen.
      - alert: EgressfleetCriticalProblem
        expr: |
          max by (kind) (
            (max_over_time(egressfleet_problems{severity="critical"}[1m]) or egressfleet_problems{severity="critical"})
            unless (egressfleet_problems{kind="TemporalDown"} and on (job, instance)
              ALERTS{alertstate="firing", alertname=~"EgressfleetSnapshotStale|EgressfleetGatewayViewStale"})
            unless (egressfleet_problems{kind="ScheduleStopped"} and on ()
              ALERTS{alertstate="firing", alertname="EgressfleetNoWorkers"})
            unless (egressfleet_problems{kind=~"ProviderFailing|FirewallClosed"} and on ()
              ALERTS{alertstate="firing", alertname="EgressfleetTargetDown"})
            unless (egressfleet_problems{kind=~"NoExits|ExitFailing"} and on (job, instance)
              ALERTS{alertstate="firing", alertname="EgressfleetGatewayFailing"})
            unless (egressfleet_problems{kind="BudgetSpent"} and on ()
              ALERTS{alertstate="firing", alertname="EgressfleetGatewayBudgetSpent"})
            unless (egressfleet_problems{kind="BudgetFailing"} and on (job, instance)
              ALERTS{alertstate="firing", alertname="EgressfleetGatewayBudgetUnknown"})
          ) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The fleet has a critical problem of the kind {{ $labels.kind }}
          description: >-
            Requests fail or wait, or the fleet cannot repair itself. "egressfleet status" gives the cause and the
            next step.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetcriticalproblem

      # The delay outlasts a Pool's own repair of a dead member, which by default takes at most 25 minutes: replaceAfter,
      # and then deadlines.firstHealthy. The window is as above. A longer one would join separate preemptions.
      #
      # A kind covers every proxy or Pool, so it is not left to a more specific alert. One Pool that is stalled would
      # hide another that lives on its standby.
      - alert: EgressfleetLastingWarning
        expr: |
          max by (kind) (
            max_over_time(egressfleet_problems{severity="warning", kind=~"ProxyFailing|PoolFailing|UnownedInstances"}[1m])
            or egressfleet_problems{severity="warning", kind=~"ProxyFailing|PoolFailing|UnownedInstances"}
          ) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The fleet has had a warning of the kind {{ $labels.kind }} for 30 minutes
          description: >-
            The fleet has not repaired it, and may have fewer exits or cost more than it should. "egressfleet status"
            gives the cause and the next step.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetlastingwarning

      # The name of the job is not known here, so a target that is down is recognised by what it has exported.
      - alert: EgressfleetProblemsUnknown
        expr: |
          (egressfleet_problems_stale == 1 unless on (job, instance) egressfleet_problems{kind="TemporalDown"})
            or (up == 0 and on (job, instance) last_over_time(egressfleet_problems_stale[1d]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The process on {{ $labels.instance }} does not report its problems
          description: It is down, hangs, or cannot be scraped. Alerts that depend on it cannot fire.
          runbook_url: https://github.com/egressfleet/egressfleet/blob/main/docs/operations/alerts.md#egressfleetproblemsunknown
