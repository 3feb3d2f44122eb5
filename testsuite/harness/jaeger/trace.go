package jaeger

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const route = "/v1/namespaces/:namespace/proxies/:name"

// createChain lists the spans from a provider's create up to the API request.
var createChain = []string{
	"provider.create", "RunActivity:CreateInstance", "StartActivity:CreateInstance", "UpdateWithStartWorkflow:apply",
	"PUT " + route,
}

// Trace is a trace as returned by Jaeger's API.
type Trace struct {
	Spans []Span `json:"spans"`
}

// Span is one span of a Trace.
type Span struct {
	SpanID        string `json:"spanID"`
	OperationName string `json:"operationName"`
	References    []struct {
		SpanID string `json:"spanID"`
	} `json:"references"`
	Tags []struct {
		Key   string `json:"key"`
		Value any    `json:"value"`
	} `json:"tags"`
}

func (s Span) parent() string {
	if len(s.References) == 0 {
		return ""
	}
	return s.References[0].SpanID
}

func (s Span) tag(key string) string {
	for _, tag := range s.Tags {
		if tag.Key == key {
			return fmt.Sprint(tag.Value)
		}
	}
	return ""
}

// Roots returns the spans whose parent is not in the trace.
func (t Trace) Roots() (roots []Span) {
	ids := map[string]bool{}
	for _, span := range t.Spans {
		ids[span.SpanID] = true
	}
	for _, span := range t.Spans {
		if !ids[span.parent()] {
			roots = append(roots, span)
		}
	}
	return roots
}

// HasCreate reports whether the trace leads from the API request to a provider's create and, if
// backend is not empty, on to a child span of that name.
func (t Trace) HasCreate(backend string) bool {
	chain := createChain
	if backend != "" {
		chain = append([]string{backend}, createChain...)
	}
	return slices.ContainsFunc(t.Spans, func(s Span) bool { return slices.Equal(t.ancestry(s), chain) })
}

// ancestry returns the operation names from span up to its root.
func (t Trace) ancestry(span Span) (names []string) {
	names = []string{span.OperationName}
	for _, p := range t.Spans {
		if p.SpanID == span.parent() {
			return append(names, t.ancestry(p)...)
		}
	}
	return names
}

// Tree renders the operation names as an indented tree. Siblings with the same name are merged,
// because the number of backend polls varies between runs.
func (t Trace) Tree() string {
	var b strings.Builder
	writeTree(&b, t.Spans, t.Roots(), "")
	return b.String()
}

func writeTree(b *strings.Builder, all, level []Span, indent string) {
	byName := map[string][]Span{}
	for _, span := range level {
		name := span.OperationName
		if result := span.tag("provider.result"); result != "" {
			name += " [" + result + "]"
		}
		byName[name] = append(byName[name], span)
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		b.WriteString(indent + name + "\n")
		var children []Span
		for _, span := range all {
			if slices.ContainsFunc(byName[name], func(p Span) bool { return p.SpanID == span.parent() }) {
				children = append(children, span)
			}
		}
		writeTree(b, all, children, indent+"  ")
	}
}
