package cli

import (
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"sigs.k8s.io/yaml"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Values of --output.
const (
	outputTable = "table"
	outputWide  = "wide" // a table with extra columns
	outputJSON  = "json"
	outputYAML  = "yaml"
)

func outputFormats() []string { return []string{outputTable, outputWide, outputJSON, outputYAML} }

func checkOutput(format string) error {
	if !slices.Contains(outputFormats(), format) {
		return usagef("--output: %q is not supported; use table, wide, json or yaml", format)
	}
	return nil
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

// printProxies prints proxies with user data redacted. JSON is one object or {"items": […]},
// as in the API; YAML is a stream that apply accepts.
func (a *app) printProxies(proxies []v1.Proxy) error {
	proxies = append([]v1.Proxy{}, proxies...) // copy, and encode as [] rather than null
	for i := range proxies {
		proxies[i].Spec = proxies[i].Spec.Redacted()
	}
	switch {
	case a.isTableOutput():
		return a.print(proxyTable(a.view(), proxies))
	case a.output == outputYAML:
		return a.printYAMLStream(proxies)
	case len(proxies) == 1:
		return a.printJSON(proxies[0])
	default:
		return a.printJSON(struct {
			Items []v1.Proxy `json:"items"`
		}{proxies})
	}
}

func (a *app) printJSON(value any) error {
	text, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	return a.print(string(text) + "\n")
}

func (a *app) printYAMLStream(proxies []v1.Proxy) error {
	for i, p := range proxies {
		text, err := yaml.Marshal(p)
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
	text, err := yaml.Marshal(value)
	if err != nil {
		return err
	}
	return a.print(string(text))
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
