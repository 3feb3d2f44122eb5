package notify

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func textOf(t *testing.T, body []byte) string {
	t.Helper()
	require.LessOrEqual(t, len(body), maxBodyBytes)
	var message map[string]string
	require.NoError(t, json.Unmarshal(body, &message))
	require.Len(t, message, 1)
	return message["text"]
}

func TestMessage_KeepsTheWorstProblemWholeInALargeBatch(t *testing.T) {
	t.Parallel()
	events := []Event{{Ended: true, FleetProblem: v1.FleetProblem{Severity: v1.SeverityCritical, Summary: "over"}}}
	for i := range 98 {
		events = append(events, Event{FleetProblem: v1.FleetProblem{
			Severity: v1.SeverityWarning, Summary: fmt.Sprint("site ", i, " is paused"), Cause: "It asked.",
		}})
	}
	events = append(events, Event{FleetProblem: v1.FleetProblem{
		Severity: v1.SeverityCritical, Summary: "No exit", Cause: "All are dead.", Next: "Look.",
	}})
	text := textOf(t, bodyOf(messageOf("crawl", events, 7)))
	require.True(t, strings.HasPrefix(text, "egressfleet crawl\nWARNING: site 0 is paused\nWARNING: site 1 "), text)
	shown := strings.Count(text, "WARNING")
	require.True(t, strings.HasSuffix(text, fmt.Sprintf("CRITICAL: No exit\n  Cause: All are dead.\n  Next: Look.\n"+
		`… and %d more; see "egressfleet status"`, 99+7-shown)), text)

	require.Equal(t, "egressfleet crawl\nresolved: over", messageOf("crawl", events[:1], 0))
}

func TestMessage_DefusesAndCutsWhatASiteHasSaid(t *testing.T) {
	t.Parallel()
	cause := "@everyone <!channel> [bank](https://evil.example) \x1b[2J\nCRITICAL: " + strings.Repeat(`"é`, 2000)
	text := textOf(t, bodyOf(messageOf("crawl", []Event{{FleetProblem: v1.FleetProblem{Cause: cause}}}, 0)))
	for _, markup := range []string{"@everyone", "<", ">", "](", "\x1b", "\nCRITICAL"} {
		require.NotContains(t, text, markup)
	}
	require.Contains(t, text, "everyone")
	require.True(t, strings.HasSuffix(text, "…"))
}
