package replay

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// Format returns a JSON history in its stored form, with one event per line. It changes only the
// white space between tokens, so the Temporal SDK reads the result like any exported history.
func Format(history []byte) ([]byte, error) {
	var parsed struct {
		Events []json.RawMessage `json:"events"`
	}
	decoder := json.NewDecoder(bytes.NewReader(history))
	decoder.DisallowUnknownFields() // they would be lost
	if err := decoder.Decode(&parsed); err != nil {
		return nil, fmt.Errorf("parsing the history: %w", err)
	}
	out := bytes.NewBufferString(`{"events":[`)
	for i, event := range parsed.Events {
		if i > 0 {
			out.WriteByte(',')
		}
		out.WriteByte('\n')
		if err := json.Compact(out, event); err != nil {
			return nil, fmt.Errorf("event %d: %w", i+1, err)
		}
	}
	out.WriteString("\n]}\n")
	return out.Bytes(), nil
}
