package proxyerr

import "github.com/egressfleet/egressfleet/internal/gateway/socks5"

// Unreached is why an attempt has got no connection on which the site could have received its request.
type Unreached string

// The causes. Many proxies give none.
const (
	UnknownName       Unreached = "unknownName"
	NoNameServer      Unreached = "noNameServer"
	ConnectionRefused Unreached = "connectionRefused"
	NoAnswer          Unreached = "noAnswer"
	NoRoute           Unreached = "noRoute"
	NoConnection      Unreached = "noConnection"  // for a cause that the proxy has not given
	ForbiddenPort     Unreached = "forbiddenPort" // by the proxy's rules
	BadCertificate    Unreached = "badCertificate"
	FailedHandshake   Unreached = "failedHandshake"
	// NoClientCertificate means that the site needs one, which only the client itself can present.
	NoClientCertificate Unreached = "noClientCertificate"
)

// IsInTLS reports whether the site has accepted the connection. A client that speaks TLS itself may then fare better.
func (u Unreached) IsInTLS() bool { return u == FailedHandshake || u.IsAboutCertificate() }

// IsAboutCertificate reports whether one side has lacked a certificate that the other accepts. Trying again will not
// help, and the error names the site rule that does.
func (u Unreached) IsAboutCertificate() bool { return u == BadCertificate || u == NoClientCertificate }

// IsInDNS reports whether the exit has got no address for the site's name.
func (u Unreached) IsInDNS() bool { return u == UnknownName || u == NoNameServer }

// Details returns the text for a cause that a proxy can report, or else "".
func (u Unreached) Details() string {
	switch u {
	case UnknownName:
		return "the site's name was not found in DNS; check its spelling, or take it out of the crawl"
	case NoNameServer:
		return "the exit got no answer from DNS for the site's name; check the exit's network, or try later"
	case ConnectionRefused:
		return "the site refused the connection; check its port and scheme, or try later"
	case NoAnswer:
		return "the site did not answer the connection in time; check its port, or try later"
	case NoRoute:
		return "there is no route to the site's address, or its firewall rejected the connection; " +
			"try later, or take it out of the crawl"
	default:
		return ""
	}
}

func fromSOCKS(reply socks5.Reply) *Error {
	e := AttemptError(FaultTarget, "destination_unavailable",
		"the upstream proxy did not connect to the target: "+reply.Error())
	switch reply {
	case socks5.ConnectionRefused:
		e.Unreached = ConnectionRefused
	case socks5.TTLExpired:
		e.Unreached = NoAnswer
	case socks5.NetworkUnreachable:
		e.Unreached = NoConnection
		e.LacksNetwork = true
	case socks5.NotAllowed: // the proxy's own choice
	default: // SOCKS5 has no reply for an unknown name
		e.Unreached = NoConnection
	}
	return e
}
