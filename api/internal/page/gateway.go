package page

import (
	"net/url"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// GatewayInput describes the gateway to the pages.
type GatewayInput struct {
	URL  *url.URL // scheme, host and port; nil if unknown
	Note string   // why there are no statistics, if the viewer should know
}

// Gateway is the gateway panel.
type Gateway struct {
	URL  string
	Note string
}

func gatewayOf(in GatewayInput, viewer Viewer) Gateway {
	return Gateway{URL: proxyURL(in.URL, viewer, ""), Note: in.Note}
}

// silentGateways returns those that did not answer.
func silentGateways(all []v1.Gateway) (silent []v1.Gateway) {
	for _, g := range all {
		if g.Error != "" {
			silent = append(silent, g)
		}
	}
	return silent
}

// proxyURL returns the URL that selects the exits named by user, or all exits if it is empty.
// The password is a shell variable, never a token.
func proxyURL(gateway *url.URL, viewer Viewer, user string) string {
	if gateway == nil {
		return ""
	}
	login := ""
	switch {
	case viewer.Known && user == "":
		login = "any:$TOKEN@"
	case viewer.Known:
		login = user + ":$TOKEN@"
	case user != "":
		login = user + ":x@" // some clients send no user name without a password
	}
	return gateway.Scheme + "://" + login + gateway.Host
}

// poolUser includes the namespace, because a pool key alone matches Pools of that name in all of them.
func poolUser(namespace, name string) string { return "pool-" + name + ",namespace-" + namespace }
