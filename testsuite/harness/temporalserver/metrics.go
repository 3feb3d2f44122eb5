package temporalserver

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// FailedTasks parses a worker's /metrics. It returns the number of failed workflow tasks and one
// sorted line per workflow type and reason. Metrics of any other process are an error.
func FailedTasks(metrics string) (total int, lines []string, err error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(metrics))
	if err != nil {
		return 0, nil, err
	}
	if families["temporal_num_pollers"] == nil {
		return 0, nil, errors.New("not a worker's metrics: temporal_num_pollers is missing")
	}
	for _, m := range families["temporal_workflow_task_execution_failed_total"].GetMetric() {
		labels := map[string]string{}
		for _, l := range m.GetLabel() {
			labels[l.GetName()] = l.GetValue()
		}
		n := int(m.GetCounter().GetValue())
		total += n
		if n > 0 {
			lines = append(lines, fmt.Sprintf("%d of %s (%s)", n, labels["workflow_type"], labels["failure_reason"]))
		}
	}
	slices.Sort(lines)
	return total, lines, nil
}
