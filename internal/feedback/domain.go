package feedback

import (
	"net/netip"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/hostname"
)

// Domain normalises a host name to lower-case ASCII without a trailing dot. It also accepts an
// IP address. An error is a *v1.FieldError for field.
func Domain(field, text string) (string, error) {
	host, err := hostname.Parse(text)
	if err != nil {
		return "", &v1.FieldError{Field: field, Value: text, Problem: "is not a host name such as www.example.com"}
	}
	name := host.Name
	// A ban covers subdomains, so banning "com" would cover most sites.
	if host.IsPublicSuffix() {
		return "", &v1.FieldError{
			Field: field, Value: text, Problem: "is a public suffix; name a site, such as example." + name,
		}
	}
	return name, nil
}

// withParents returns a domain and its parent domains. A ban on any of them applies.
func withParents(domain string) []string {
	names := append(make([]string, 0, strings.Count(domain, ".")+1), domain)
	if _, err := netip.ParseAddr(domain); err == nil {
		return names
	}
	for {
		_, parent, more := strings.Cut(names[len(names)-1], ".")
		if !more {
			return names
		}
		names = append(names, parent)
	}
}
