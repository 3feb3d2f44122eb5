package access

import (
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
	"github.com/egressfleet/egressfleet/internal/document"
)

// AllowsSite reports whether the token's sites include a host, or the token has no such list. A domain includes its
// subdomains. host must be in lower-case ASCII without a trailing dot, or an IP address in its standard form.
func (g *Grant) AllowsSite(host string) bool {
	if len(g.sites) == 0 {
		return true
	}
	// The end of an address, such as 2.1, is never in the list: parseSite would have made it 2.0.0.1.
	for name := host; name != ""; _, name, _ = strings.Cut(name, ".") {
		if _, listed := slices.BinarySearch(g.sites, name); listed {
			return true
		}
	}
	return false
}

// SeesSite reports whether the token may see a domain's pauses and bans. These hold for the subdomains too, so it is
// enough that the token may request the domain or one of its subdomains.
func (g *Grant) SeesSite(domain string) bool {
	isSubdomain := func(site string) bool { return strings.HasSuffix(site, "."+domain) }
	return g.AllowsSite(domain) || slices.ContainsFunc(g.sites, isSubdomain)
}

// parseSites returns the sites in their standard spelling, sorted.
func parseSites(v document.Value) ([]string, error) {
	items, err := v.Items()
	if err != nil {
		return nil, err
	}
	sites := make([]string, len(items))
	for i, item := range items {
		sites[i], err = parseSite(item)
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(sites)
	return slices.Compact(sites), nil
}

func parseSite(v document.Value) (string, error) {
	text, err := v.Text()
	if err != nil {
		return "", err
	}
	text = strings.TrimSpace(text)
	host, err := hostname.Parse(text)
	switch {
	case text == "*":
		return "", v.Errorf("is a wildcard; remove the key sites to allow all")
	case strings.HasPrefix(text, "*."), strings.HasPrefix(text, "."):
		return "", v.Errorf("has a wildcard; write only the domain, which includes its subdomains")
	case err != nil:
		return "", v.Errorf("is not a domain or an address; write one without scheme, port or path, " +
			"and several as [shop.example, cdn.example]")
	case host.IsPublicSuffix():
		return "", v.Errorf("is a public suffix; name a site, such as shop.example")
	}
	return host.Name, nil
}
