package fleetreplay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"go.temporal.io/api/history/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// maxFileBytes has room for a history at Temporal's limit of 50 MiB, as indented JSON.
const maxFileBytes = 256 << 20

const exportAdvice = `export it with "temporal workflow show --output json"`

// RunFiles replays the exported histories in a directory, and returns nil if all of them replay. It needs neither
// o.Temporal nor o.Installation.
func RunFiles(ctx context.Context, o Options, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("--histories: %w", err)
	}
	var paths []string
	for _, e := range entries {
		isHidden := strings.HasPrefix(e.Name(), ".") // such as the ._ files that macOS puts into an archive
		if strings.EqualFold(filepath.Ext(e.Name()), ".json") && !isHidden {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	if len(paths) == 0 {
		return fmt.Errorf("--histories: %s has no file whose name ends in .json, so nothing was checked", dir)
	}

	r := newReport(o.Out, newProgress(o.Progress, len(paths), exportedRun))
	stoppedBy := checkAll(ctx, paths, r, o.checkFile)
	return r.conclude(stoppedBy)
}

func (o Options) checkFile(ctx context.Context, path string) finding {
	events, err := readFile(path)
	if err != nil {
		return finding{id: path, verdict: unreadable, reason: err}
	}

	started := events[0].GetWorkflowExecutionStartedEventAttributes()
	workflowType := started.GetWorkflowType().GetName()
	if started.GetTaskQueue().GetName() != proxy.TaskQueue && !o.registers(workflowType) {
		reason := fmt.Errorf("its workflow type %q is another application's; remove the file", workflowType)
		return finding{id: path, verdict: unreadable, reason: reason}
	}
	f := o.checkEvents(ctx, started.GetWorkflowId(), events)
	f.id = path + " (" + f.id + ")"
	return f
}

// readFile returns a history that begins with the start of a named workflow.
func readFile(path string) ([]*history.HistoryEvent, error) {
	text, err := limitfile.Read(path, maxFileBytes)
	if err != nil {
		return nil, err
	}
	h, err := client.HistoryFromJSON(bytes.NewReader(plaintext.Decode(text)), client.HistoryJSONOptions{})
	if err != nil { // which may quote a payload
		return nil, errors.New("it is not a whole history in JSON; " + exportAdvice)
	}

	events := h.GetEvents()
	if len(events) == 0 || events[0].GetWorkflowExecutionStartedEventAttributes().GetWorkflowId() == "" {
		return nil, errors.New("it does not begin with the start of a workflow and its ID; " + exportAdvice)
	}
	return events, nil
}
