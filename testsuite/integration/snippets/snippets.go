// Package snippets runs the examples in docs/guides/using-proxies.md and gateway.md with the real
// clients. Every example needs a test unless the page marks it as not run.
package snippets

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// NotRun is the notice that must precede an untested snippet.
const NotRun = "Not run by our tests."

// Snippet is a fenced code block.
type Snippet struct {
	Name string // from its marker
	Run  bool   // false if marked "not run"
	Text string // ends in a newline
}

// marker is the line before a fence, such as <!-- snippet: curl --> or
// <!-- snippet: scrapy, not run -->.
var marker = regexp.MustCompile(`^<!-- snippet: ([a-z-]+)(, not run)? -->$`)

const fence = "```"

// outputFence opens a block that shows what the snippet above it prints.
const outputFence = fence + "text"

// Read returns the snippets of a Markdown text in order. Each fence must directly follow a
// marker with a unique name, except that a "text" block may show the output of the snippet
// directly above it. A "not run" marker must follow a paragraph that ends in NotRun.
func Read(text string) ([]Snippet, error) {
	r := reader{seen: map[string]bool{}}
	for number, line := range strings.Split(text, "\n") {
		if err := r.line(line); err != nil {
			return nil, fmt.Errorf("line %d: %w", number+1, err)
		}
	}
	if r.inFence || r.inOutput || r.next != nil {
		return nil, errors.New("unterminated block")
	}
	return r.done, nil
}

// reader holds the parser's state.
type reader struct {
	done     []Snippet
	seen     map[string]bool
	lastText string   // last non-empty line of prose
	next     *Snippet // after a marker
	inFence  bool
	inOutput bool
	// afterSnippet is set while only blank lines have followed a snippet.
	afterSnippet bool
}

func (r *reader) line(line string) error {
	opensOutput := r.afterSnippet && line == outputFence
	if line != "" {
		r.afterSnippet = false
	}
	switch {
	case opensOutput:
		r.inOutput = true
	case r.inOutput:
		r.inOutput = line != fence
	case r.inFence && line == fence:
		r.done, r.next, r.inFence = append(r.done, *r.next), nil, false
		r.afterSnippet = true
	case r.inFence:
		r.next.Text += line + "\n"
	case strings.HasPrefix(line, fence):
		if r.next == nil {
			return errors.New("block without a marker; add <!-- snippet: name --> above it")
		}
		r.inFence = true
	case r.next != nil:
		return fmt.Errorf("marker %q must directly precede a block", r.next.Name)
	case strings.HasPrefix(line, "<!-- snippet"):
		return r.mark(line)
	case line != "":
		r.lastText = line
	}
	return nil
}

func (r *reader) mark(line string) error {
	parts := marker.FindStringSubmatch(line)
	if parts == nil {
		return fmt.Errorf("invalid marker %q; use <!-- snippet: name --> or <!-- snippet: name, not run -->", line)
	}
	name, run := parts[1], parts[2] == ""
	switch {
	case r.seen[name]:
		return fmt.Errorf("duplicate marker %q", name)
	case run == strings.HasSuffix(r.lastText, NotRun):
		return fmt.Errorf("marker %q and the text above it disagree; write %q only if it is not run", name, NotRun)
	}
	r.seen[name], r.next = true, &Snippet{Name: name, Run: run}
	return nil
}
