package runsummary

import (
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// This file quotes the errors of the hosts with which the gateway could not speak TLS. The crawler might have got their
// pages by itself, and the fix is in the body of a 502, which few crawlers log.

// TLSError is the latest error of such a host.
type TLSError struct {
	Host  string `json:"host"`
	Error string `json:"error"` // with its fix
}

// tlsErrors has the hosts that have lost the most requests first.
func (s *Summary) tlsErrors() (errs []TLSError) {
	affected := s.losses.sum(func(l loss) bool {
		return l.host.tlsError != "" && proxyerr.Unreached(l.Unreached).IsInTLS()
	})
	for _, name := range affected.hosts[:min(len(affected.hosts), maxListedHosts)] {
		errs = append(errs, TLSError{Host: name, Error: s.hosts[name].tlsError})
	}
	return errs
}

func (s *Summary) tlsErrorsText() string {
	var b strings.Builder
	for _, e := range s.TLSErrors[:min(len(s.TLSErrors), maxShownSites)] {
		b.WriteString("  TLS error for " + terminal.Clean(e.Host+": "+e.Error) + "\n")
	}
	return b.String()
}
