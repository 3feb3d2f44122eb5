package page

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Facet counts the proxies by one attribute.
type Facet struct {
	Title, Param string
	Choices      []Choice
}

// Choice is one value of a facet.
type Choice struct {
	Label, Value string
	Tone         Tone
	Count        int
	Chosen       bool
	URL          string // toggles this value in the filter
	X, Width     string // position in the bar, in percent
}

// facets counts the proxies by phase, health and provider.
func facets(all []v1.Proxy, query url.Values) []Facet {
	phases, providers := map[string]int{}, map[string]int{}
	for _, p := range all {
		phases[string(p.Status.Phase)]++
		providers[p.Spec.Provider]++
	}
	f := []Facet{{Title: "Phase", Param: "phase"}, healthFacet(all), {Title: "Provider", Param: "provider"}}
	for _, phase := range v1.Phases() {
		f[0].add(Choice{Label: string(phase), Value: string(phase), Tone: phaseBadge(phase).Tone}, phases[string(phase)])
	}
	for _, name := range slices.Sorted(maps.Keys(providers)) {
		f[2].add(Choice{Label: name, Value: name, Tone: Wait}, providers[name])
	}
	for i := range f {
		f[i].finish(len(all), query)
	}
	return f
}

func healthFacet(all []v1.Proxy) Facet {
	counts := map[string]int{}
	for _, p := range all {
		counts[HealthOf(p)]++
	}
	f := Facet{Title: "Health", Param: "health"}
	for _, c := range []Choice{
		{Label: healthy, Value: "true", Tone: Good},
		{Label: unhealthy, Value: "false", Tone: Bad},
		{Label: unknown, Value: "unknown", Tone: Off},
	} {
		f.add(c, counts[c.Value])
	}
	return f
}

// HealthOf returns a proxy's value for the health filter: true, false or unknown.
func HealthOf(p v1.Proxy) string {
	if p.Status.Healthy == nil {
		return unknown
	}
	return strconv.FormatBool(*p.Status.Healthy)
}

func (f *Facet) add(c Choice, count int) {
	c.Count = count
	f.Choices = append(f.Choices, c)
}

// finish sets each choice's link and position in the bar.
func (f *Facet) finish(total int, query url.Values) {
	const barWidth = 100.0
	before := 0
	for i := range f.Choices {
		c := &f.Choices[i]
		c.Chosen = query.Get(f.Param) == c.Value
		value := c.Value
		if c.Chosen {
			value = ""
		}
		c.URL = urlWith(query, f.Param, value)
		if total > 0 {
			c.X = strconv.FormatFloat(barWidth*float64(before)/float64(total), 'f', 2, 64)
			c.Width = strconv.FormatFloat(barWidth*float64(c.Count)/float64(total), 'f', 2, 64)
		}
		before += c.Count
	}
}

// urlWith returns the URL of the table's first page with one parameter set, or removed if value
// is empty.
func urlWith(query url.Values, name, value string) string {
	next := maps.Clone(query)
	if next == nil {
		next = url.Values{}
	}
	next.Del("continue")
	next.Del(name)
	if value != "" {
		next.Set(name, value)
	}
	return fleetURL(next)
}

func fleetURL(query url.Values) string {
	if len(query) == 0 {
		return "/"
	}
	return "/?" + query.Encode()
}

// Clean removes empty parameters from a query and returns it with its canonical URL.
func Clean(query url.Values) (cleaned url.Values, address string) {
	cleaned = url.Values{}
	for name, values := range query {
		if value := strings.TrimSpace(values[0]); value != "" {
			cleaned.Set(name, value)
		}
	}
	return cleaned, fleetURL(cleaned)
}

// Matches reports whether every word of search occurs in a proxy's name, addresses, provider,
// placement, phase or labels.
func Matches(p v1.Proxy, search string) bool {
	words := strings.Fields(strings.ToLower(search))
	if len(words) == 0 {
		return true
	}
	place := p.Placed()
	parts := []string{
		p.Metadata.Namespace + "/" + p.Metadata.Name, p.Spec.Provider, place.Region, place.Zone,
		addressOf(p), p.Status.EgressIP, p.Status.ProviderID, string(p.Status.Phase),
	}
	text := strings.ToLower(strings.Join(append(parts, labelPairs(p.Metadata.Labels)...), "\n"))
	for _, word := range words {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}
