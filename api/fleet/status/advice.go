package status

import (
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// Advice is the fix for a problem of a crawl, which depends on how the crawler reaches the gateway.
type Advice struct {
	ForLogin string // sentences, for a crawler that logs in to the gateway's port; empty if ForRun suits it too
	ForRun   string // a clause, for the command of "egressfleet run"
}

// next has both, because the statistics do not say which kind of crawler it is.
func (a Advice) next() string {
	if a.ForLogin == "" {
		return traffictext.Capitalize(a.ForRun) + "."
	}
	return a.ForLogin + ` Under "egressfleet run", ` + a.ForRun + "."
}

// TunnelAdvice is for requests that a tunnel hides from a limit or from signing.
func TunnelAdvice() Advice { return Advice{traffictext.InterceptForLogin, traffictext.InterceptForRun} }

// UnsignedAdvice is for requests that go unsigned.
func UnsignedAdvice(reason v1.UnsignedReason) Advice {
	switch reason {
	case v1.UnsignedToken:
		return Advice{
			"Add sign to the scopes in the tokens file, if that crawler may speak for you.",
			"name a token with the scope sign in --token",
		}
	case v1.UnsignedPlainHTTP:
		return Advice{ForRun: "crawl https:// URLs or, if the site has none, give it sign: false in gateway.sites"}
	default:
		return TunnelAdvice()
	}
}

// failedRequestsOf returns the quoted command that lists a site's failed requests.
func failedRequestsOf(site string) string {
	return shellquote.Advice("requests", "--failed", "--site", site)
}
