package robots

import (
	"net/url"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// Origin is a scheme, a host and a port. Each has a file of its own.
type Origin struct {
	target.Target
	TLS bool
}

// OriginOf returns the origin of an http:// or https:// URL.
func OriginOf(u *url.URL) (_ Origin, valid bool) {
	defaultPort := map[string]uint16{"http": 80, "https": 443}[u.Scheme]
	if defaultPort == 0 {
		return Origin{}, false
	}
	to, err := target.Parse(u.Host, defaultPort)
	return Origin{Target: to, TLS: u.Scheme == "https"}, err == nil
}

// URL returns the origin without a default port.
func (o Origin) URL() *url.URL {
	if o.TLS {
		return &url.URL{Scheme: "https", Host: strings.TrimSuffix(o.Target.String(), ":443")}
	}
	return &url.URL{Scheme: "http", Host: strings.TrimSuffix(o.Target.String(), ":80")}
}

func (o Origin) String() string { return o.URL().String() }
