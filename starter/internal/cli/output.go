package cli

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

// Values of --output.
const (
	outputTable = "table"
	outputWide  = "wide" // a table with extra columns
	outputJSON  = "json"
	outputYAML  = "yaml"
	outputName  = "name" // KIND/NAME, one per line
)

func outputFormats() []string {
	return []string{outputTable, outputWide, outputJSON, outputYAML, outputName}
}

// printsNames returns the annotations of a command that supports -o name.
func printsNames() map[string]string { return map[string]string{outputName: "supported"} }

func checkOutput(cmd *cobra.Command, format string) error {
	switch {
	case !slices.Contains(outputFormats(), format):
		return usagef("--output: %q is not supported; use table, wide, json, yaml or name", format)
	case format == outputName && cmd.Annotations[outputName] == "":
		return usagef("%s: --output: %q is not supported by this command; use table, wide, json or yaml",
			cmd.CommandPath(), format)
	default:
		return nil
	}
}

func (a *app) isTableOutput() bool { return a.output == outputTable || a.output == outputWide }

// printResult prints object for -o json and -o yaml, and text otherwise.
func (a *app) printResult(object any, text string) error {
	switch a.output {
	case outputJSON:
		return a.printJSON(object)
	case outputYAML:
		return a.printYAML(object)
	default:
		return a.print(text)
	}
}

// printWithReasons is printResult for a text with the reasons that users have given, which must stay as typed.
func (a *app) printWithReasons(object any, text string) error {
	if !a.isTableOutput() {
		return a.printResult(object, text)
	}
	return a.write(a.screen().Escape(text))
}

func (a *app) printProxies(proxies []v1.Proxy) error {
	if a.isTableOutput() {
		return a.print(proxyTable(a.view(), proxies))
	}
	entries := make([]manifest.Entry, len(proxies))
	for i := range proxies {
		entries[i].Proxy = &proxies[i]
	}
	return a.printDocuments(entries)
}

func (a *app) printPools(pools []v1.Pool, costs poolCosts) error {
	if a.isTableOutput() {
		return a.print(costs.table(a.view(), pools))
	}
	entries := make([]manifest.Entry, len(pools))
	for i := range pools {
		entries[i].Pool = &pools[i]
	}
	return a.printDocuments(entries)
}

// printEntries prints a table for each kind that occurs, or the documents.
func (a *app) printEntries(entries []manifest.Entry, costs poolCosts) error {
	if !a.isTableOutput() {
		return a.printDocuments(entries)
	}
	var tables []string
	proxies, pools := manifest.Split(entries)
	if len(proxies) > 0 {
		tables = append(tables, proxyTable(a.view(), proxies))
	}
	if len(pools) > 0 {
		tables = append(tables, costs.table(a.view(), pools))
	}
	return a.print(strings.Join(tables, "\n"))
}

// printNames prints KIND/NAME for each entry, or nothing if checkPrintable fails.
func (a *app) printNames(entries []manifest.Entry) error {
	if err := a.checkPrintable(entries); err != nil {
		return err
	}
	var b strings.Builder
	for _, e := range entries {
		o := object{kindProxy, e.Metadata().Name}
		if e.Pool != nil {
			o.kind = kindPool
		}
		b.WriteString(o.String() + "\n")
	}
	return a.print(b.String())
}

// checkPrintable rejects -o name for an entry outside the namespace of -n. KIND/NAME has no
// namespace, so the next command in a pipe would act on another object of that name.
func (a *app) checkPrintable(entries []manifest.Entry) error {
	for _, e := range entries {
		if m := e.Metadata(); a.output == outputName && m.Namespace != cmp.Or(a.namespace, "default") {
			return usagef("--output: name cannot show that %q is in namespace %q; use -n %[2]s, one namespace at a time",
				m.Name, m.Namespace)
		}
	}
	return nil
}

// printDocuments prints proxies and Pools with user data redacted. JSON is one object or
// {"items": […]}, as in the API; YAML is a stream. apply accepts both.
func (a *app) printDocuments(entries []manifest.Entry) error {
	if a.output == outputName {
		return a.printNames(entries)
	}
	documents := make([]any, len(entries))
	for i, e := range entries {
		if e.Pool != nil {
			documents[i] = redactPool(*e.Pool)
			continue
		}
		p := *e.Proxy
		p.Spec = p.Spec.Redacted()
		documents[i] = p
	}
	switch {
	case a.output == outputYAML:
		return a.printYAMLStream(documents)
	case len(documents) == 1:
		return a.printJSON(documents[0])
	default:
		return a.printJSON(struct {
			Items []any `json:"items"`
		}{documents})
	}
}

func redactPool(p v1.Pool) v1.Pool {
	p.Kind = v1.KindPool
	p.Spec = p.Spec.Redacted()
	return p
}

func fullName(m v1.Metadata) string { return m.Namespace + "/" + m.Name }

func (a *app) printJSON(value any) error {
	text, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	return a.print(string(text) + "\n")
}

func (a *app) printYAMLStream(documents []any) error {
	for i, d := range documents {
		text, err := marshalYAML(d)
		if err != nil {
			return err
		}
		if i > 0 {
			text = append([]byte("---\n"), text...)
		}
		if err := a.print(string(text)); err != nil {
			return err
		}
	}
	return nil
}

func (a *app) printYAML(value any) error {
	text, err := marshalYAML(value)
	if err != nil {
		return err
	}
	return a.print(string(text))
}

// marshalYAML double-quotes the strings that print will escape, because only there does YAML read
// the escapes back.
func marshalYAML(value any) ([]byte, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	// JSON is YAML, except that the YAML parser refuses some control characters that JSON leaves bare.
	var tree any
	if err := yaml.Load([]byte(plaintext.Escape(string(text))), &tree); err != nil {
		return nil, err
	}
	text, err = dumpYAML(tree)
	if err != nil || isPlain(string(text)) {
		return text, err
	}

	var doc yaml.Node
	if err := yaml.Load(text, &doc); err != nil {
		return nil, err
	}
	quoteUnlessPlain(&doc)
	return dumpYAML(&doc)
}

// dumpYAML quotes as kubectl does. That includes strings such as "no", which YAML 1.1 would read as Booleans.
func dumpYAML(value any) ([]byte, error) {
	return yaml.Dump(value, yaml.WithQuotePreference(yaml.QuoteLegacy))
}

func isPlain(text string) bool { return plaintext.Escape(text) == text }

func quoteUnlessPlain(n *yaml.Node) {
	if !isPlain(n.Value) {
		n.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		quoteUnlessPlain(child)
	}
}

const day = 24 * time.Hour

// age formats the elapsed time in its largest unit: 12s, 5m, 3h or 2d.
func age(now, since time.Time) string {
	if since.IsZero() {
		return ""
	}
	d := max(now.Sub(since), 0)
	switch {
	case d < time.Minute:
		return strconv.Itoa(int(d/time.Second)) + "s"
	case d < time.Hour:
		return strconv.Itoa(int(d/time.Minute)) + "m"
	case d < day:
		return strconv.Itoa(int(d/time.Hour)) + "h"
	default:
		return strconv.Itoa(int(d/day)) + "d"
	}
}

// oneLine is short for plaintext.OneLine, which nearly every table needs.
func oneLine(text string) string { return plaintext.OneLine(text) }
