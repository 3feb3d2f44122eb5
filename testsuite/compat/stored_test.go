package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/activities/drift"
	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/members"
	"github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/providercheck"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/planner"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/providers/hetzner"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/providers/kvm"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/feedback"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
	"github.com/egressfleet/egressfleet/workflows/usagelog"
)

// The baseline has only the names that are stored, so Go's types and fields can move and be renamed. It covers what
// Temporal holds, and the providers file. The upgrade suite opens the other files.
func TestCompat_StoredFields(t *testing.T) {
	t.Parallel()
	var lines []string
	for name, typ := range storedTypes() {
		lines = append(lines, jsonPaths(t, name, typ)...)
	}
	CheckNames(t, "stored-fields", lines)
}

// storedTypes lists the activity structs, the messages and the providers by hand. A new activity or message cannot stay
// out of the recorded histories, because tools/replayreach asks for a history of new workflow code.
func TestCompat_StoredTypesAreComplete(t *testing.T) {
	t.Parallel()
	used := map[string]bool{}
	for _, factory := range all.Factories() {
		used["provider:"+factory.Type()] = true
	}
	histories, err := filepath.Glob("../../workflows/*/testdata/replay/*.json")
	require.NoError(t, err)
	require.NotEmpty(t, histories)
	for _, file := range histories {
		for _, name := range namesInHistory(t, file) {
			used[name] = true
		}
	}

	// Tests have sent these signals to see that a workflow ignores them.
	unknownSignals := []string{
		"Proxy:signal:replace", "Proxy:signal:__temporal_reserved",
		"Pool:signal:replace", "Pool:signal:__temporal_reserved",
	}
	known := slices.AppendSeq(unknownSignals, maps.Keys(storedTypes()))
	forgotten := missing(slices.Sorted(maps.Keys(used)), known)
	require.Empty(t, forgotten, "add these to storedTypes, so that the next release records their fields")
}

// storedTypes returns the types that Temporal or a providers file holds, by the name under which it holds them.
func storedTypes() typesByName {
	types := typesByName{}
	workflows.Register(workflowCollector{types: types}, proxy.DefaultTiming())

	for _, activities := range []any{
		&adoption.Activities{},
		&drift.Activities{},
		&feedbackact.Activities{},
		&gc.Activities{},
		&health.Activities{},
		&instance.Activities{},
		&members.Activities{},
		&openproxy.Activities{},
		&openproxy.Outside{},
		&providercheck.Activities{},
	} {
		// Temporal takes the name of each exported method for an activity type.
		for method, value := range reflect.ValueOf(activities).Methods() {
			types.addFunction("activity:"+method.Name, value.Type())
		}
	}

	for name, value := range map[string]any{
		"Proxy:update:" + proxy.UpdateApply:       proxy.ApplyInput{},
		"Proxy:update:" + proxy.UpdateDelete:      proxy.DeleteInput{},
		"Proxy:update:" + proxy.UpdateReplace:     proxy.ReplaceInput{},
		"Proxy:update:" + proxy.UpdateRetry:       proxy.ReasonInput{},
		"Proxy:update:" + proxy.UpdateHold:        proxy.HoldInput{},
		"Proxy:update:" + proxy.UpdateResume:      proxy.ReasonInput{},
		"Proxy:signal:" + proxy.SignalDelete:      proxy.DeleteInput{},
		"Proxy:signal:" + proxy.SignalHealth:      proxy.HealthReport{},
		"Proxy:signal:" + proxy.SignalHint:        proxy.Hint{},
		"Proxy:signal:" + proxy.SignalOpenProxy:   proxy.OpenProxyReport{},
		"Proxy:signal:" + proxy.SignalExtendDrain: proxy.InstanceIdentity{},
		"Proxy:memo:" + proxy.MemoProxy:           v1.Proxy{},
		"Proxy:receipt":                           proxy.UpdateResult{},
		"Proxy:refusal":                           proxy.Rejection{},

		"Pool:update:" + pool.UpdateApply:  pool.ApplyInput{},
		"Pool:update:" + pool.UpdateDelete: pool.DeleteInput{},
		"Pool:update:" + pool.UpdateScale:  pool.ScaleInput{},
		"Pool:update:" + pool.UpdateRotate: pool.RotateInput{},
		"Pool:signal:" + pool.SignalDelete: pool.DeleteInput{},
		"Pool:signal:" + pool.SignalUse:    noPayload{},
		"Pool:signal:" + pool.SignalRenew:  noPayload{},
		"Pool:memo:" + pool.MemoPool:       v1.Pool{},
		"Pool:receipt":                     pool.UpdateResult{},
		"Pool:sideEffect":                  planner.Record{},

		"Feedback:signal:" + feedback.SignalReports: feedbackmsg.Batch{},
		"Usage:signal:" + usagelog.SignalCounts:     usage.Record{},

		"provider:" + aws.Type:          aws.Config{},
		"provider:" + digitalocean.Type: digitalocean.Config{},
		"provider:" + gcp.Type:          gcp.Config{},
		"provider:" + hetzner.Type:      hetzner.Config{},
		"provider:" + kubernetes.Type:   kubernetes.Config{},
		"provider:" + kvm.Type:          kvm.Config{},
		"provider:" + local.Type:        local.Config{},
	} {
		types[name] = reflect.TypeOf(value)
	}
	return types
}

// noPayload is the type of a name that is stored without a value.
type noPayload struct{}

type typesByName map[string]reflect.Type

// addFunction adds a workflow or an activity, with its arguments and its result.
func (types typesByName) addFunction(name string, function reflect.Type) {
	types[name] = reflect.TypeFor[noPayload]()

	position := 0
	for argument := range function.Ins() {
		if argument == reflect.TypeFor[context.Context]() || argument == reflect.TypeFor[workflow.Context]() {
			continue
		}
		position++
		types[fmt.Sprintf("%s:argument%d", name, position)] = argument
	}

	if hasResult := function.NumOut() == 2; hasResult { // the last value is the error
		types[name+":result"] = function.Out(0)
	}
}

// workflowCollector is a registry that adds each workflow to types.
type workflowCollector struct {
	worker.WorkflowRegistry
	types typesByName
}

func (c workflowCollector) RegisterWorkflowWithOptions(run any, options workflow.RegisterOptions) {
	c.types.addFunction("workflow:"+options.Name, reflect.TypeOf(run))
}

// historyEvent is the part of a recorded event that names what the event stores.
type historyEvent struct {
	Started struct {
		WorkflowType struct{ Name string }
	} `json:"workflowExecutionStartedEventAttributes"`
	Scheduled *struct {
		ActivityType struct{ Name string }
	} `json:"activityTaskScheduledEventAttributes"`
	Signaled *struct {
		SignalName string
	} `json:"workflowExecutionSignaledEventAttributes"`
	Updated *struct {
		AcceptedRequest struct{ Input struct{ Name string } }
	} `json:"workflowExecutionUpdateAcceptedEventAttributes"`
	Marked struct {
		MarkerName string
	} `json:"markerRecordedEventAttributes"`
	Modified struct {
		UpsertedMemo struct{ Fields map[string]json.RawMessage }
	} `json:"workflowPropertiesModifiedEventAttributes"`
}

// namesInHistory returns the workflow, the activities and the messages of a history, as storedTypes names them.
func namesInHistory(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var history struct{ Events []historyEvent }
	require.NoError(t, json.Unmarshal(text, &history), file)

	workflowType := history.Events[0].Started.WorkflowType.Name
	names := []string{"workflow:" + workflowType}
	for _, event := range history.Events {
		switch {
		case event.Scheduled != nil:
			names = append(names, "activity:"+event.Scheduled.ActivityType.Name)
		case event.Signaled != nil:
			names = append(names, workflowType+":signal:"+event.Signaled.SignalName)
		case event.Updated != nil:
			names = append(names, workflowType+":update:"+event.Updated.AcceptedRequest.Input.Name)
		case event.Marked.MarkerName == "SideEffect":
			names = append(names, workflowType+":sideEffect")
		}
		for key := range event.Modified.UpsertedMemo.Fields {
			names = append(names, workflowType+":memo:"+key)
		}
	}
	return names
}
