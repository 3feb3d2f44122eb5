package notify

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// maxBodyBytes suits every service that we know. Discord takes 2,000 characters.
const maxBodyBytes = 1900

// Headline returns the first line of an event.
func (e Event) Headline() string {
	if e.Ended {
		return "resolved: " + terminal.Clean(e.Summary)
	}
	return strings.ToUpper(terminal.Clean(string(e.Severity))) + ": " + terminal.Clean(e.Summary)
}

// String returns an event in one line, or in three if a problem begins.
func (e Event) String() string {
	if e.Ended {
		return e.Headline()
	}
	return fmt.Sprintf("%s\n  Cause: %s\n  Next: %s", e.Headline(), terminal.Clean(e.Cause), terminal.Clean(e.Next))
}

// messageOf returns one message for a batch of events, in the order in which they happened. To fit, it shortens events
// to their headlines and then leaves them out, the least urgent first. dropped counts further events.
func messageOf(installation string, events []Event, dropped int) string {
	byUrgency := make([]int, len(events))
	for i := range events {
		byUrgency[i] = i
	}
	slices.SortStableFunc(byUrgency, func(a, b int) int { return urgency(events[b]) - urgency(events[a]) })

	whole := len(events)
	shown := len(events)
	for {
		lines := []string{"egressfleet " + installation}
		for i, e := range events {
			switch rank := slices.Index(byUrgency, i); {
			case rank < whole:
				lines = append(lines, e.String())
			case rank < shown:
				lines = append(lines, e.Headline())
			}
		}
		if more := len(events) - shown + dropped; more > 0 {
			lines = append(lines, fmt.Sprintf(`… and %d more; see "egressfleet status"`, more))
		}

		text := strings.Join(lines, "\n")
		switch {
		case len(encode(text)) <= maxBodyBytes:
			return text
		case whole > 1:
			whole--
		case shown > 1:
			shown--
		default:
			return text // which bodyOf cuts
		}
	}
}

func urgency(e Event) int {
	switch {
	case e.Ended:
		return 0
	case e.Severity == v1.SeverityCritical:
		return 2
	default:
		return 1
	}
}

// defuse breaks what a chat service would take for a mention or a link with a false label. Problems quote the answers
// of sites, which can say anything.
var defuse = strings.NewReplacer("@", "@\u200b", "<0.", "under 0.", "<", "‹", ">", "›", "](", "] (")

// bodyOf returns the request for a text, which it cuts to fit.
func bodyOf(text string) []byte {
	kept := []rune(text)
	kept = kept[:min(len(kept), maxBodyBytes)]
	body := encode(text)
	for len(body) > maxBodyBytes {
		kept = kept[:len(kept)-1]
		body = encode(string(kept) + "…")
	}
	return body
}

func encode(text string) []byte {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(struct { // a string always encodes
		Text string `json:"text"`
	}{defuse.Replace(text)})
	return bytes.TrimSpace(body.Bytes())
}
