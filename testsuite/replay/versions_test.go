package replay

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/workflow"
)

var versionsFile = flag.String("versions", "", "write the answers to version checks to this file")

// TestReplay_ForCoverage is what tools/replayreach runs under Go's coverage. It replays the files that are given as
// arguments, and reports what coverage cannot: which version each check was answered with.
func TestReplay_ForCoverage(t *testing.T) {
	if *versionsFile == "" {
		t.Skip("only tools/replayreach runs this")
	}
	checks := new(versionLog)
	for _, file := range flag.Args() {
		require.NoError(t, replay(t, read(t, file), checks), file)
	}
	text, err := json.Marshal(checks.answers)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(*versionsFile, text, 0o600))
}

// versionLog is a worker interceptor that notes the result of each workflow.GetVersion.
type versionLog struct {
	interceptor.WorkerInterceptorBase
	answers []VersionAnswer
}

func (l *versionLog) InterceptWorkflow(
	_ workflow.Context, next interceptor.WorkflowInboundInterceptor,
) interceptor.WorkflowInboundInterceptor {
	return &versionInbound{interceptor.WorkflowInboundInterceptorBase{Next: next}, l}
}

type versionInbound struct {
	interceptor.WorkflowInboundInterceptorBase
	log *versionLog
}

func (i *versionInbound) Init(next interceptor.WorkflowOutboundInterceptor) error {
	return i.Next.Init(&versionOutbound{interceptor.WorkflowOutboundInterceptorBase{Next: next}, i.log})
}

type versionOutbound struct {
	interceptor.WorkflowOutboundInterceptorBase
	log *versionLog
}

func (o *versionOutbound) GetVersion(
	ctx workflow.Context, changeID string, oldest, newest workflow.Version,
) workflow.Version {
	version := o.Next.GetVersion(ctx, changeID, oldest, newest)
	file, line := workflowCaller()
	answer := VersionAnswer{File: file, Line: line, Version: int(version), IsNewest: version == newest}
	o.log.answers = append(o.log.answers, answer)
	return version
}

// workflowCaller returns the innermost line of workflow code on the stack. It passes over package patch, which asks on
// behalf of its callers.
func workflowCaller() (file string, line int) {
	const module = "github.com/egressfleet/egressfleet/"
	callers := make([]uintptr, 32)
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers)])
	for {
		frame, more := frames.Next()
		pkg, _, _ := strings.Cut(strings.TrimPrefix(frame.Function, module), ".")
		if strings.HasPrefix(pkg, "workflows/") && pkg != "workflows/internal/patch" {
			return pkg + "/" + filepath.Base(frame.File), frame.Line
		}
		if !more {
			return "", 0
		}
	}
}
