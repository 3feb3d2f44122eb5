package access

import (
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"

	"github.com/egressfleet/egressfleet/internal/document"
)

// These bound the time that parsing selectors takes. An alias repeats a selector at no cost in size.
const (
	maxSelectorBytes = 64 << 10
	maxSelectorTerms = 200_000 // in the whole file
)

// selectorTerms counts a long term as several.
func selectorTerms(selector string) int { return 1 + strings.Count(selector, ",") + len(selector)/64 }

// restrict sets the grant's restrictions.
func (c tokenConfig) restrict(g *Grant) (err error) {
	for _, v := range []document.Value{c.Namespaces, c.Labels, c.Sites} {
		if v.Exists() && v.IsEmpty() {
			return v.Errorf("is empty; give it a value, or remove the key to allow all")
		}
	}
	if v := c.SharedSecrets; v.Exists() && v.IsEmpty() && !v.IsList() {
		return v.Errorf("is empty; give it a value: [NAME/KEY, ...], or [] to allow none")
	}
	if g.namespaces, err = parseList(c.Namespaces, dnsLabel, notLabel+", and write several as [a, b]"); err != nil {
		return err
	}
	g.sites, err = parseSites(c.Sites)
	if err != nil {
		return err
	}
	g.allSharedSecrets = !c.SharedSecrets.Exists()
	g.sharedSecrets, err = parseList(c.SharedSecrets, sharedSecret,
		"is not NAME/KEY; list each key, as in squid/user-data")
	if err != nil {
		return err
	}
	if c.Labels.IsMapping() {
		g.selector, err = parseLabelSet(c.Labels)
	} else {
		g.selector, err = parseSelector(c.Labels)
	}
	return err
}

func parseList(v document.Value, valid *regexp.Regexp, problem string) ([]string, error) {
	items, err := v.Items()
	if err != nil {
		return nil, err
	}
	list := make([]string, len(items))
	for i, item := range items {
		if list[i], err = item.Text(); err != nil {
			return nil, err
		}
		if !valid.MatchString(list[i]) {
			return nil, item.Errorf("%s", problem)
		}
	}
	return list, nil
}

// parseLabelSet reads {team: shop} as the selector team=shop.
func parseLabelSet(v document.Value) (labels.Selector, error) {
	members, err := v.Members()
	if err != nil {
		return nil, err
	}
	set := labels.Set{}
	for _, m := range members {
		value := m.Named(v.Path()) // the key may be secret too
		if value.IsEmpty() {
			return nil, value.Errorf("a label is empty; give it a value, as in {team: shop}")
		}
		if set[m.Key], err = value.Text(); err != nil {
			return nil, err
		}
	}
	selector, err := labels.ValidatedSelectorFromSet(set)
	if err != nil || len(set) == 0 {
		return nil, v.Errorf("has no valid labels; write them as {team: shop}, or as a selector such as 'team!=shop'")
	}
	return selector, nil
}

// parseSelector drops the parser's errors, which quote the text.
func parseSelector(v document.Value) (labels.Selector, error) {
	items, err := v.Items()
	switch {
	case err != nil:
		return nil, err
	case len(items) == 0:
		return labels.Everything(), nil
	case len(items) > 1:
		return nil, v.Errorf("a list could mean all or any; write one selector, such as 'team=shop,tier in (a, b)'")
	}
	text, err := items[0].Text()
	if err != nil {
		return nil, err
	}
	if len(text) > maxSelectorBytes {
		return nil, v.Errorf("is longer than %d KiB; shorten the selector", maxSelectorBytes>>10)
	}
	selector, err := labels.Parse(text)
	if err != nil || selector.Empty() || strings.Contains(text, "\x00") { // Parse ignores everything after a NUL
		return nil, v.Errorf("is not a label selector; write one such as 'team=shop,tier notin (gold)'")
	}
	return selector, checkExclusions(v, selector)
}

func checkExclusions(v document.Value, selector labels.Selector) error {
	requirements, _ := selector.Requirements()
	for _, r := range requirements {
		excludes := r.Operator() == selection.NotEquals || r.Operator() == selection.NotIn
		if excludes && strings.Join(r.ValuesUnsorted(), "") == "" {
			return v.Errorf("excludes only an empty value; name the value to exclude")
		}
	}
	return nil
}
