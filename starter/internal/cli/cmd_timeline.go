package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func (a *app) timelineCommand() *cobra.Command {
	return &cobra.Command{
		Use: "timeline [KIND] NAME", Short: "List the events of a proxy or pool, oldest first",
		Args: atLeast(1), ValidArgsFunction: a.completeTargets(syntax{bare: kindProxy}, kindProxy, kindPool),
		RunE: a.runOnTarget(a.timeline, a.timelinePool),
	}
}

func (a *app) timeline(ctx context.Context, f Fleet, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	events, err := f.Timeline(ctx, a.namespace, name)
	if err != nil {
		return a.proxyError(ctx, f, "timeline", name, err)
	}
	list := struct {
		Items []v1.Event `json:"items"`
	}{append([]v1.Event{}, events...)} // [] rather than null
	return a.printWithReasons(list, eventTable(a.view(), "", events))
}

func (a *app) timelinePool(ctx context.Context, f Fleet, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	events, err := f.PoolTimeline(ctx, a.namespace, name)
	if err != nil {
		return a.poolError(ctx, f, "timeline", name, err)
	}
	list := struct {
		Items []v1.PoolEvent `json:"items"`
	}{append([]v1.PoolEvent{}, events...)} // [] rather than null
	return a.printWithReasons(list, poolEventTable(a.view(), "", events))
}

func poolEventTable(v view, indent string, events []v1.PoolEvent) string {
	if len(events) == 0 {
		return indent + "no events\n"
	}
	rows := [][]string{{"AT", "REASON", "DETAIL"}}
	for _, e := range events {
		rows = append(rows, []string{e.At.UTC().Format(time.DateTime), e.Reason, oneLine(e.Detail)})
	}
	return v.Table(indent, rows)
}

func eventTable(v view, indent string, events []v1.Event) string {
	if len(events) == 0 {
		return indent + "no events\n"
	}
	rows := [][]string{{"AT", "PHASE", "REASON", "CLASS", "DETAIL"}}
	for _, e := range events {
		rows = append(rows, []string{
			e.At.UTC().Format(time.DateTime), string(e.Phase), e.Reason, e.Class, oneLine(e.Detail),
		})
	}
	return v.Table(indent, rows)
}
