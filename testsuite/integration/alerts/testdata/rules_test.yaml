# Cases for "promtool test rules". Each alert must fire, but not early and not on healthy input.
# Different instance labels stand for different worker or API replicas.
rule_files: [../../../../deploy/helm/egressfleet/rules.yaml]
evaluation_interval: 1m
tests:
  - name: no pollers
    interval: 1m
    input_series:
      - {series: 'temporal_num_pollers{task_queue="egressfleet", poller_type="workflow_task", instance="a"}', values: '2x9 0x20'}
      - {series: 'temporal_num_pollers{task_queue="egressfleet-outside", poller_type="workflow_task", instance="b"}', values: '2x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetNoWorkers", alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - {expr: 'ALERTS{alertname="EgressfleetNoWorkers", alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetNoWorkers", alertstate="firing"}
        eval_time: 16m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetNoWorkers", alertstate="firing", severity="critical"}', value: 1}]
  - name: no workers
    interval: 1m
    input_series: [{series: 'up{job="egressfleet"}', values: '0x30'}]
    promql_expr_test:
      - expr: ALERTS{alertname="EgressfleetNoWorkers", alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetNoWorkers", alertstate="firing", severity="critical"}', value: 1}]
  - name: one of two workers polls
    interval: 1m
    input_series:
      - {series: 'temporal_num_pollers{task_queue="egressfleet", poller_type="workflow_task", instance="a"}', values: '0x30'}
      - {series: 'temporal_num_pollers{task_queue="egressfleet", poller_type="workflow_sticky_task", instance="b"}', values: '2x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetNoWorkers"}', eval_time: 20m, exp_samples: []}

  - name: workflow tasks fail for the first time
    interval: 1m
    input_series:
      - {series: 'temporal_workflow_task_execution_failed_total{task_queue="egressfleet", workflow_type="Proxy", failure_reason="NonDeterminismError", instance="a"}', values: '_x20 1x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetWorkflowTaskFailures", alertstate="firing"}', eval_time: 20m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetWorkflowTaskFailures", alertstate="firing"}
        eval_time: 22m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetWorkflowTaskFailures", alertstate="firing", severity="critical", workflow_type="Proxy", failure_reason="NonDeterminismError"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetWorkflowTaskFailures"}', eval_time: 40m, exp_samples: []}
  - name: workflow tasks fail again
    interval: 1m
    input_series:
      - {series: 'temporal_workflow_task_execution_failed_total{task_queue="egressfleet", workflow_type="Proxy", failure_reason="WorkflowError", instance="a"}', values: '1x40 2x10'}
      - {series: 'temporal_workflow_task_execution_failed_total{task_queue="billing", workflow_type="Invoice", failure_reason="WorkflowError", instance="b"}', values: '1+1x50'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetWorkflowTaskFailures"}', eval_time: 30m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetWorkflowTaskFailures", alertstate="firing"}
        eval_time: 44m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetWorkflowTaskFailures", alertstate="firing", severity="critical", workflow_type="Proxy", failure_reason="WorkflowError"}', value: 1}]

  - name: a collection was refused
    interval: 1m
    input_series:
      - {series: 'egressfleet_gc_refused{provider="gcp", job="e", instance="a"}', values: '0x60'}
      - {series: 'egressfleet_gc_timestamp_seconds{provider="gcp", job="e", instance="a"}', values: '60x60'}
      - {series: 'egressfleet_gc_refused{provider="gcp", job="e", instance="b"}', values: '1x60'}
      - {series: 'egressfleet_gc_timestamp_seconds{provider="gcp", job="e", instance="b"}', values: '600x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGCRefused", alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetGCRefused", alertstate="firing"}
        eval_time: 16m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetGCRefused", alertstate="firing", severity="critical", provider="gcp"}', value: 1}]
  - name: another worker has collected since
    interval: 1m
    input_series:
      - {series: 'egressfleet_gc_refused{provider="gcp", job="e", instance="a"}', values: '0x60'}
      - {series: 'egressfleet_gc_timestamp_seconds{provider="gcp", job="e", instance="a"}', values: '1200x60'}
      - {series: 'egressfleet_gc_refused{provider="gcp", job="e", instance="b"}', values: '1x60'}
      - {series: 'egressfleet_gc_timestamp_seconds{provider="gcp", job="e", instance="b"}', values: '600x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGCRefused"}', eval_time: 40m, exp_samples: []}

  - name: a breaker is open
    interval: 1m
    input_series:
      - {series: 'egressfleet_health_breaker_open{provider="gcp", job="e", instance="a"}', values: '0x60'}
      - {series: 'egressfleet_health_timestamp_seconds{provider="gcp", job="e", instance="a"}', values: '0x60'}
      - {series: 'egressfleet_health_breaker_open{provider="gcp", job="e", instance="b"}', values: '1x60'}
      - {series: 'egressfleet_health_timestamp_seconds{provider="gcp", job="e", instance="b"}', values: '60+60x60'}
      - {series: 'egressfleet_health_breaker_open{provider="kvm", job="e", instance="b"}', values: '0x60'}
      - {series: 'egressfleet_health_timestamp_seconds{provider="kvm", job="e", instance="b"}', values: '60+60x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetBreakerOpen", alertstate="firing"}', eval_time: 2m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetBreakerOpen", alertstate="firing"}
        eval_time: 4m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetBreakerOpen", alertstate="firing", severity="critical", provider="gcp"}', value: 1}]
  - name: open breaker on a worker with stale results
    interval: 1m
    input_series:
      - {series: 'egressfleet_health_breaker_open{provider="gcp", job="e", instance="a"}', values: '1x60'}
      - {series: 'egressfleet_health_timestamp_seconds{provider="gcp", job="e", instance="a"}', values: '0x60'}
      - {series: 'egressfleet_health_breaker_open{provider="gcp", job="e", instance="b"}', values: '0x60'}
      - {series: 'egressfleet_health_timestamp_seconds{provider="gcp", job="e", instance="b"}', values: '60+60x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetBreakerOpen"}', eval_time: 30m, exp_samples: []}

  - name: one health target is down, and another failed once
    interval: 1m
    input_series:
      - {series: 'egressfleet_health_target_failures_total{target="down.example:443", instance="a"}', values: '1+1x20 21x20'}
      - {series: 'egressfleet_health_target_failures_total{target="up.example:443", instance="a"}', values: '1x3 2x37'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetHealthTargetDown", alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetHealthTargetDown", alertstate="firing"}
        eval_time: 15m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetHealthTargetDown", alertstate="firing", severity="warning", target="down.example:443"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetHealthTargetDown"}', eval_time: 30m, exp_samples: []}

  - name: deletions are stuck
    interval: 1m
    input_series:
      - {series: 'egressfleet_proxies_stuck_deleting{provider="gcp", instance="a"}', values: '2x30'}
      - {series: 'egressfleet_proxies_stuck_deleting{provider="gcp", instance="b"}', values: '2x30'}
      - {series: 'egressfleet_proxies_stuck_deleting{provider="kvm", instance="a"}', values: '0x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetStuckDeleting", alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetStuckDeleting", alertstate="firing"}
        eval_time: 6m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetStuckDeleting", alertstate="firing", severity="warning", provider="gcp"}', value: 1}]
  - name: deletions are slow but within their deadline
    interval: 1m
    input_series:
      - {series: 'egressfleet_proxies_stuck_deleting{provider="gcp", instance="a"}', values: '0x30'}
      - {series: 'egressfleet_proxies{phase="Deleting", reason="InProgress", provider="gcp", instance="a"}', values: '9x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetStuckDeleting"}', eval_time: 20m, exp_samples: []}

  - name: a quota is used up
    interval: 1m
    input_series:
      - {series: 'egressfleet_proxies{phase="Pending", reason="QuotaExceeded", provider="gcp", instance="a"}', values: '2x40'}
      - {series: 'egressfleet_proxies{phase="Pending", reason="QuotaExceeded", provider="gcp", instance="b"}', values: '2x40'}
      - {series: 'egressfleet_proxies{phase="Deleting", reason="QuotaExceeded", provider="gcp", instance="a"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetQuotaExceeded", alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetQuotaExceeded", alertstate="firing"}
        eval_time: 16m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetQuotaExceeded", alertstate="firing", severity="warning", provider="gcp"}', value: 1}]
  - name: a quota error comes late, and each retry changes the proxy's reason
    interval: 1m
    input_series:
      - {series: 'egressfleet_proxies{phase="Provisioning", reason="CreateFailed", provider="gcp", instance="a"}', values: '1x4 stale 1x4 stale 1x4 stale'}
      - {series: 'egressfleet_proxies{phase="Provisioning", reason="Provisioning", provider="gcp", instance="a"}', values: '_x5 1 stale _x4 1 stale _x4 1 stale'}
      - {series: 'egressfleet_proxies_failing{reason="QuotaExceeded", provider="gcp", instance="a"}', values: '1x17 stale'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetQuotaExceeded", alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetQuotaExceeded", alertstate="firing"}
        eval_time: 16m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetQuotaExceeded", alertstate="firing", severity="warning", provider="gcp"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetQuotaExceeded"}', eval_time: 20m, exp_samples: []}
  - name: scrapes meet a Pool between two members that lack quota
    interval: 1m
    input_series:
      - {series: 'egressfleet_proxies_failing{reason="QuotaExceeded", provider="gcp", instance="a"}', values: '1x3 stale 1x7 stale 1x9'}
    promql_expr_test:
      - expr: ALERTS{alertname="EgressfleetQuotaExceeded", alertstate="firing"}
        eval_time: 16m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetQuotaExceeded", alertstate="firing", severity="warning", provider="gcp"}', value: 1}]
  - name: proxies wait for something else
    interval: 1m
    input_series:
      - {series: 'egressfleet_proxies{phase="Pending", reason="TransientError", provider="gcp", instance="a"}', values: '2x40'}
      - {series: 'egressfleet_proxies_failing{reason="TransientError", provider="gcp", instance="a"}', values: '2x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetQuotaExceeded"}', eval_time: 30m, exp_samples: []}

  - name: a target is down
    interval: 1m
    input_series:
      - {series: 'egressfleet_provider_target_up{provider="kvm", target="host-a", job="e", instance="a"}', values: '1x30'}
      - {series: 'egressfleet_provider_check_timestamp_seconds{provider="kvm", job="e", instance="a"}', values: '0x30'}
      - {series: 'egressfleet_provider_target_up{provider="kvm", target="host-a", job="e", instance="b"}', values: '0x30'}
      - {series: 'egressfleet_provider_target_up{provider="kvm", target="host-b", job="e", instance="b"}', values: '1x30'}
      - {series: 'egressfleet_provider_check_timestamp_seconds{provider="kvm", job="e", instance="b"}', values: '60+60x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetTargetDown", alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetTargetDown", alertstate="firing"}
        eval_time: 6m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetTargetDown", alertstate="firing", severity="critical", provider="kvm", target="host-a"}', value: 1}]
  - name: target down on a worker with stale results
    interval: 1m
    input_series:
      - {series: 'egressfleet_provider_target_up{provider="kvm", target="host-a", job="e", instance="a"}', values: '0x30'}
      - {series: 'egressfleet_provider_check_timestamp_seconds{provider="kvm", job="e", instance="a"}', values: '0x30'}
      - {series: 'egressfleet_provider_target_up{provider="kvm", target="host-a", job="e", instance="b"}', values: '1x30'}
      - {series: 'egressfleet_provider_check_timestamp_seconds{provider="kvm", job="e", instance="b"}', values: '60+60x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetTargetDown"}', eval_time: 20m, exp_samples: []}

  - name: snapshot is stale
    interval: 1m
    input_series:
      - {series: 'egressfleet_discovery_snapshot_age_seconds{job="e", instance="a"}', values: '4x9 60+60x20'}
      - {series: 'egressfleet_discovery_snapshot_age_seconds{job="e", instance="b"}', values: '6x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetSnapshotStale", alertstate="firing"}', eval_time: 10m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetSnapshotStale", alertstate="firing"}
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetSnapshotStale", alertstate="firing", severity="critical", job="e", instance="a"}', value: 1}]
  - name: snapshot age is at the threshold
    interval: 1m
    input_series: [{series: 'egressfleet_discovery_snapshot_age_seconds{job="e", instance="a"}', values: '9x30'}]
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetSnapshotStale"}', eval_time: 20m, exp_samples: []}
  - name: no snapshot
    interval: 1m
    input_series: [{series: 'egressfleet_discovery_snapshot_age_seconds{job="e", instance="a"}', values: 'Inf Inf Inf Inf Inf Inf'}]
    promql_expr_test:
      - expr: ALERTS{alertname="EgressfleetSnapshotStale", alertstate="firing"}
        eval_time: 5m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetSnapshotStale", alertstate="firing", severity="critical", job="e", instance="a"}', value: 1}]

  - name: a schedule does not run
    interval: 1m
    input_series:
      - {series: 'egressfleet_schedule_last_success_timestamp_seconds{schedule="drift-sweep", instance="a"}', values: '0x60'}
      - {series: 'egressfleet_schedule_last_success_timestamp_seconds{schedule="drift-sweep", instance="b"}', values: '0x60'}
      - {series: 'egressfleet_schedule_interval_seconds{schedule="drift-sweep", instance="a"}', values: '120x60'}
      - {series: 'egressfleet_schedule_last_success_timestamp_seconds{schedule="orphan-gc", instance="a"}', values: '0x60'}
      - {series: 'egressfleet_schedule_interval_seconds{schedule="orphan-gc", instance="a"}', values: '600x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetScheduleNotRun", alertstate="firing"}', eval_time: 11m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetScheduleNotRun", alertstate="firing"}
        eval_time: 13m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetScheduleNotRun", alertstate="firing", severity="warning", schedule="drift-sweep"}', value: 1}]
  - name: a schedule is a little late
    interval: 1m
    input_series:
      - {series: 'egressfleet_schedule_last_success_timestamp_seconds{schedule="drift-sweep", instance="a"}', values: '0x4 300x5 600x20'}
      - {series: 'egressfleet_schedule_interval_seconds{schedule="drift-sweep", instance="a"}', values: '120x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetScheduleNotRun"}', eval_time: 15m, exp_samples: []}

  - name: proxies are open
    interval: 1m
    input_series:
      - {series: 'egressfleet_proxies_open{provider="gcp", instance="a"}', values: '3x20'}
      - {series: 'egressfleet_proxies_open{provider="gcp", instance="b"}', values: '3x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetOpenProxy", alertstate="firing"}', eval_time: 0m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetOpenProxy", alertstate="firing"}
        eval_time: 2m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetOpenProxy", alertstate="firing", severity="critical", provider="gcp"}', value: 1}]
  - name: no proxy is open
    interval: 1m
    input_series: [{series: 'egressfleet_proxies_open{provider="gcp", instance="a"}', values: '0x20'}]
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetOpenProxy"}', eval_time: 10m, exp_samples: []}

  - name: one gateway's view is stale
    interval: 1m
    input_series:
      - {series: 'egressfleet_gateway_view_stale{instance="a"}', values: '1x20'}
      - {series: 'egressfleet_gateway_view_stale{instance="b"}', values: '0x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGatewayViewStale", alertstate="firing"}', eval_time: 1m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetGatewayViewStale", alertstate="firing"}
        eval_time: 3m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetGatewayViewStale", alertstate="firing", severity="critical", instance="a"}', value: 1}]
  - name: a gateway's view recovers
    interval: 1m
    input_series:
      - {series: 'egressfleet_gateway_view_stale{instance="a"}', values: '1x5 0x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGatewayViewStale"}', eval_time: 10m, exp_samples: []}

  - name: one gateway's upstreams fail among refused logins
    interval: 1m
    input_series:
      - {series: 'egressfleet_gateway_requests_total{result="ok", instance="a"}', values: '0+90x20'}
      - {series: 'egressfleet_gateway_requests_total{result="upstream_error", instance="a"}', values: '0+10x20'}
      - {series: 'egressfleet_gateway_requests_total{result="unauthorized", instance="a"}', values: '0+9000x20'}
      - {series: 'egressfleet_gateway_requests_total{result="challenged", instance="a"}', values: '0+9000x20'}
      - {series: 'egressfleet_gateway_requests_total{result="challenged", instance="b"}', values: '0+9000x20'}
      - {series: 'egressfleet_gateway_requests_total{result="ok", instance="b"}', values: '0+9000x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGatewayFailing", alertstate="firing"}', eval_time: 5m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetGatewayFailing", alertstate="firing"}
        eval_time: 7m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetGatewayFailing", alertstate="firing", severity="critical", instance="a"}', value: 1}]
  - name: a gateway has no upstream
    interval: 1m
    input_series:
      - {series: 'egressfleet_gateway_requests_total{result="no_upstream", instance="a"}', values: '0+1x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGatewayFailing", alertstate="firing"}', eval_time: 5m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetGatewayFailing", alertstate="firing"}
        eval_time: 7m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetGatewayFailing", alertstate="firing", severity="critical", instance="a"}', value: 1}]
  - name: sites fail, but few upstreams do
    interval: 1m
    input_series:
      - {series: 'egressfleet_gateway_requests_total{result="ok", instance="a"}', values: '0+10x20'}
      - {series: 'egressfleet_gateway_requests_total{result="target_error", instance="a"}', values: '0+86x20'}
      - {series: 'egressfleet_gateway_requests_total{result="upstream_error", instance="a"}', values: '0+4x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGatewayFailing"}', eval_time: 10m, exp_samples: []}
  - name: a gateway is idle
    interval: 1m
    input_series:
      - {series: 'egressfleet_gateway_requests_total{result="ok", instance="a"}', values: '0+0x20'}
      - {series: 'egressfleet_gateway_requests_total{result="no_upstream", instance="a"}', values: '0+0x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGatewayFailing"}', eval_time: 10m, exp_samples: []}

  - name: an upstream list does not load
    interval: 1m
    input_series:
      - {series: 'egressfleet_gateway_list_error{instance="a"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGatewayListNotLoading", alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetGatewayListNotLoading", alertstate="firing"}
        eval_time: 6m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetGatewayListNotLoading", alertstate="firing", severity="warning", instance="a"}', value: 1}]
  - name: an upstream list is repaired
    interval: 1m
    input_series:
      - {series: 'egressfleet_gateway_list_error{instance="a"}', values: '1x5 0x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGatewayListNotLoading"}', eval_time: 10m, exp_samples: []}

  - name: a budget of two gateways runs low, is spent and starts again
    interval: 1m
    input_series:
      - {series: 'egressfleet_gateway_budget_state{provider="aws", per="month", state="warning", instance="a"}', values: '1x9 0x20'}
      - {series: 'egressfleet_gateway_budget_state{provider="aws", per="month", state="warning", instance="b"}', values: '1x9 0x20'}
      - {series: 'egressfleet_gateway_budget_state{provider="aws", per="month", state="spent", instance="a"}', values: '0x9 1x9 0x10'}
      - {series: 'egressfleet_gateway_budget_state{provider="aws", per="month", state="spent", instance="b"}', values: '0x9 1x9 0x10'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGatewayBudgetLow", alertstate="firing"}', eval_time: 0m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetGatewayBudgetLow", alertstate="firing"}
        eval_time: 2m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetGatewayBudgetLow", alertstate="firing", severity="warning", provider="aws", per="month"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetGatewayBudgetSpent"}', eval_time: 2m, exp_samples: []}
      - {expr: 'ALERTS{alertname="EgressfleetGatewayBudgetSpent", alertstate="firing"}', eval_time: 10m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetGatewayBudgetSpent", alertstate="firing"}
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetGatewayBudgetSpent", alertstate="firing", severity="critical", provider="aws", per="month"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetGatewayBudgetLow"}', eval_time: 12m, exp_samples: []}
      - {expr: 'ALERTS{alertname="EgressfleetGatewayBudgetSpent"}', eval_time: 25m, exp_samples: []}
  - name: the usage of a budget cannot be read, and then cannot be saved
    interval: 1m
    input_series:
      - {series: 'egressfleet_gateway_budget_state{provider="aws", per="month", state="unknown", instance="a"}', values: '1x9 0x20'}
      - {series: 'egressfleet_gateway_budget_error{provider="aws", per="month", instance="a"}', values: '1x19 0x10'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetGatewayBudgetUnknown", alertstate="firing"}', eval_time: 1m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetGatewayBudgetUnknown", alertstate="firing"}
        eval_time: 3m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetGatewayBudgetUnknown", alertstate="firing", severity="critical", instance="a"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetGatewayBudgetError"}', eval_time: 8m, exp_samples: []}
      - {expr: 'ALERTS{alertname="EgressfleetGatewayBudgetUnknown"}', eval_time: 12m, exp_samples: []}
      - {expr: 'ALERTS{alertname="EgressfleetGatewayBudgetError", alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetGatewayBudgetError", alertstate="firing"}
        eval_time: 16m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetGatewayBudgetError", alertstate="firing", severity="warning", instance="a"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetGatewayBudgetError"}', eval_time: 25m, exp_samples: []}

  - name: a Pool stays stalled while its reason changes
    interval: 1m
    input_series:
      - {series: 'egressfleet_pool_phase{pool="default/shop", phase="Stalled", reason="QuotaExceeded"}', values: '1x5 stale'}
      - {series: 'egressfleet_pool_phase{pool="default/shop", phase="Stalled", reason="MembersNotReady"}', values: '_x6 1x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetPoolStalled", alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetPoolStalled", alertstate="firing"}
        eval_time: 11m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetPoolStalled", alertstate="firing", severity="warning", pool="default/shop"}', value: 1}]
  - name: a stalled Pool recovers
    interval: 1m
    input_series:
      - {series: 'egressfleet_pool_phase{pool="default/shop", phase="Stalled", reason="QuotaExceeded"}', values: '1x5 stale'}
      - {series: 'egressfleet_pool_phase{pool="default/shop", phase="Ready"}', values: '_x6 1x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetPoolStalled"}', eval_time: 10m, exp_samples: []}

  - name: two API replicas report a Pool with too few ready members
    interval: 1m
    input_series:
      - {series: 'egressfleet_pool_unavailable{pool="default/shop", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_pool_unavailable{pool="default/shop", instance="b"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetPoolUnavailable", alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetPoolUnavailable", alertstate="firing"}
        eval_time: 16m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetPoolUnavailable", alertstate="firing", severity="warning", pool="default/shop"}', value: 1}]
  - name: a new Pool becomes ready
    interval: 1m
    input_series:
      - {series: 'egressfleet_pool_unavailable{pool="default/shop", instance="a"}', values: '1x5 0x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetPoolUnavailable"}', eval_time: 10m, exp_samples: []}

  - name: two API replicas report stranded members
    interval: 1m
    input_series:
      - {series: 'egressfleet_pool_replicas{pool="default/shop", state="stranded", instance="a"}', values: '2x40'}
      - {series: 'egressfleet_pool_replicas{pool="default/shop", state="stranded", instance="b"}', values: '2x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetPoolMembersStranded", alertstate="firing"}', eval_time: 29m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetPoolMembersStranded", alertstate="firing"}
        eval_time: 31m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetPoolMembersStranded", alertstate="firing", severity="warning", pool="default/shop"}', value: 1}]
  - name: stranded members go while others drain
    interval: 1m
    input_series:
      - {series: 'egressfleet_pool_replicas{pool="default/shop", state="stranded"}', values: '2x5 0x20'}
      - {series: 'egressfleet_pool_replicas{pool="default/shop", state="deleting"}', values: '2x25'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetPoolMembersStranded"}', eval_time: 10m, exp_samples: []}

  - name: members stay past their maximum age
    interval: 1m
    input_series:
      - {series: 'egressfleet_pool_max_age_exceeded{pool="default/shop", instance="a"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetPoolMaxAgeExceeded", alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetPoolMaxAgeExceeded", alertstate="firing"}
        eval_time: 16m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetPoolMaxAgeExceeded", alertstate="firing", severity="warning", pool="default/shop"}', value: 1}]
  - name: rotation catches up
    interval: 1m
    input_series:
      - {series: 'egressfleet_pool_max_age_exceeded{pool="default/shop", instance="a"}', values: '1x5 0x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetPoolMaxAgeExceeded"}', eval_time: 10m, exp_samples: []}

  - name: a certificate has 30 days and 10 minutes left, and is replaced after 20
    interval: 1m
    input_series:
      - {series: 'egressfleet_proxies_certificate_expiry_timestamp_seconds{provider="aws"}', values: '2592600x20 99999999x10'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetCertificateExpiring"}', eval_time: 9m, exp_samples: []}
      - {expr: 'ALERTS{alertname="EgressfleetCertificateExpiring", alertstate="firing"}', eval_time: 11m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetCertificateExpiring", alertstate="firing"}
        eval_time: 13m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetCertificateExpiring", alertstate="firing", severity="warning", provider="aws"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetCertificateExpiring"}', eval_time: 25m, exp_samples: []}

  - name: a Pool has members but no workflow
    interval: 1m
    input_series:
      - {series: 'egressfleet_pool_missing_members{pool="default/shop"}', values: '3x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetPoolMissing", alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetPoolMissing", alertstate="firing"}
        eval_time: 11m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetPoolMissing", alertstate="firing", severity="warning", pool="default/shop"}', value: 1}]
  - name: a missing Pool is applied again
    interval: 1m
    input_series:
      - {series: 'egressfleet_pool_missing_members{pool="default/shop"}', values: '3x5 stale'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetPoolMissing"}', eval_time: 10m, exp_samples: []}

  - name: two gateways see a site fail
    interval: 1m
    input_series:
      - {series: 'egressfleet_problems{kind="SiteFailing", severity="critical", instance="a"}', values: '1x10 stale'}
      - {series: 'egressfleet_problems{kind="SiteFailing", severity="critical", instance="b"}', values: '2x10 stale'}
      - {series: 'egressfleet_problems{kind="SitePaused", severity="warning", instance="a"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetCriticalProblem", alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetCriticalProblem", alertstate="firing"}
        eval_time: 6m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetCriticalProblem", alertstate="firing", severity="critical", kind="SiteFailing"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetCriticalProblem"}', eval_time: 13m, exp_samples: []}
  - name: a site is paused again and again
    interval: 15s
    input_series:
      - {series: 'egressfleet_problems{kind="SitePaused", severity="critical", instance="a"}', values: '1x7 stale 1x6 stale 1x10'}
    promql_expr_test:
      - expr: ALERTS{alertname="EgressfleetCriticalProblem", alertstate="firing"}
        eval_time: 6m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetCriticalProblem", alertstate="firing", severity="critical", kind="SitePaused"}', value: 1}]
  - name: more specific alerts fire
    interval: 1m
    input_series:
      - {series: 'egressfleet_problems{kind="TemporalDown", severity="critical", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_problems{kind="ScheduleStopped", severity="critical", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_problems{kind="ProviderFailing", severity="critical", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_problems{kind="FirewallClosed", severity="critical", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_problems{kind="NoExits", severity="critical", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_problems{kind="ExitFailing", severity="critical", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_problems{kind="BudgetSpent", severity="critical", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_problems{kind="BudgetFailing", severity="critical", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_problems{kind="TemporalDown", severity="critical", instance="b"}', values: '1x20'}
      - {series: 'egressfleet_gateway_view_stale{instance="a"}', values: '1x20'}
      - {series: 'egressfleet_discovery_snapshot_age_seconds{instance="b"}', values: '99x20'}
      - {series: 'egressfleet_provider_target_up{provider="gcp", target="zone", instance="c"}', values: '0x20'}
      - {series: 'egressfleet_provider_check_timestamp_seconds{provider="gcp", instance="c"}', values: '1x20'}
      - {series: 'egressfleet_gateway_requests_total{result="no_upstream", instance="a"}', values: '0+9x20'}
      - {series: 'egressfleet_gateway_budget_state{state="spent", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_gateway_budget_state{state="unknown", instance="a"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetCriticalProblem"}', eval_time: 10m, exp_samples: []}
  - name: a more specific alert fires for another process
    interval: 1m
    input_series:
      - {series: 'egressfleet_problems{kind="TemporalDown", severity="critical", instance="a"}', values: '1x20'}
      - {series: 'egressfleet_gateway_view_stale{instance="b"}', values: '1x20'}
    promql_expr_test:
      - expr: ALERTS{alertname="EgressfleetCriticalProblem", alertstate="firing"}
        eval_time: 6m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetCriticalProblem", alertstate="firing", severity="critical", kind="TemporalDown"}', value: 1}]

  - name: an API and a gateway see a proxy stay Blocked
    interval: 1m
    input_series:
      - {series: 'egressfleet_problems{kind="ProxyFailing", severity="warning", instance="a"}', values: '1x40 stale'}
      - {series: 'egressfleet_problems{kind="ProxyFailing", severity="warning", instance="b"}', values: '1x40 stale'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetLastingWarning", alertstate="firing"}', eval_time: 29m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetLastingWarning", alertstate="firing"}
        eval_time: 31m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetLastingWarning", alertstate="firing", severity="warning", kind="ProxyFailing"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetLastingWarning"}', eval_time: 43m, exp_samples: []}
  - name: a Pool lives on its standby, and its warning has short breaks
    interval: 15s
    input_series:
      - {series: 'egressfleet_problems{kind="PoolFailing", severity="warning", instance="a"}', values: '1x39 stale 1x38 stale 1x60'}
    promql_expr_test:
      - expr: ALERTS{alertname="EgressfleetLastingWarning", alertstate="firing"}
        eval_time: 31m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetLastingWarning", alertstate="firing", severity="warning", kind="PoolFailing"}', value: 1}]
  - name: instances stay without a proxy
    interval: 1m
    input_series:
      - {series: 'egressfleet_problems{kind="UnownedInstances", severity="warning", instance="a"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertname="EgressfleetLastingWarning", alertstate="firing"}
        eval_time: 31m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetLastingWarning", alertstate="firing", severity="warning", kind="UnownedInstances"}', value: 1}]
  - name: a Pool replaces a dead member as late as the defaults allow, and then others are preempted
    interval: 1m
    input_series:
      - {series: 'egressfleet_problems{kind="ProxyFailing", severity="warning", instance="a"}', values: '1x25 stale _x3 1x2 stale _x3 1x2 stale'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetLastingWarning", alertstate="firing"}', eval_time: 26m, exp_samples: []}
      - {expr: 'ALERTS{alertname="EgressfleetLastingWarning", alertstate="firing"}', eval_time: 32m, exp_samples: []}
      - {expr: 'ALERTS{alertname="EgressfleetLastingWarning", alertstate="firing"}', eval_time: 39m, exp_samples: []}
  - name: lasting problems are about the crawl, or critical
    interval: 1m
    input_series:
      - {series: 'egressfleet_problems{kind="SitePaused", severity="warning", instance="a"}', values: '1x60'}
      - {series: 'egressfleet_problems{kind="ExitsBanned", severity="warning", instance="a"}', values: '1x60'}
      - {series: 'egressfleet_problems{kind="PoolStarting", severity="warning", instance="a"}', values: '1x60'}
      - {series: 'egressfleet_problems{kind="PoolFailing", severity="critical", instance="a"}', values: '1x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetLastingWarning"}', eval_time: 50m, exp_samples: []}

  - name: a status hangs
    interval: 1m
    input_series:
      - {series: 'egressfleet_problems_stale{instance="a"}', values: '1x10 0x10'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetProblemsUnknown", alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetProblemsUnknown", alertstate="firing"}
        eval_time: 6m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetProblemsUnknown", alertstate="firing", severity="critical", instance="a"}', value: 1}]
      - {expr: 'ALERTS{alertname="EgressfleetProblemsUnknown"}', eval_time: 12m, exp_samples: []}
  - name: a process and a foreign target are down
    interval: 1m
    input_series:
      - {series: 'egressfleet_problems_stale{instance="a"}', values: '0x2 stale'}
      - {series: 'up{instance="a"}', values: '1x2 0x30'}
      - {series: 'up{instance="b"}', values: '0x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetProblemsUnknown"}', eval_time: 2m, exp_samples: []}
      - expr: ALERTS{alertname="EgressfleetProblemsUnknown", alertstate="firing"}
        eval_time: 20m
        exp_samples: [{labels: 'ALERTS{alertname="EgressfleetProblemsUnknown", alertstate="firing", severity="critical", instance="a"}', value: 1}]
  - name: an outage of Temporal explains a stale status
    interval: 1m
    input_series:
      - {series: 'egressfleet_problems_stale{instance="a"}', values: '1x10'}
      - {series: 'egressfleet_problems{kind="TemporalDown", severity="critical", instance="a"}', values: '1x10'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="EgressfleetProblemsUnknown"}', eval_time: 8m, exp_samples: []}
