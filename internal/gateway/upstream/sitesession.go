package upstream

import (
	"crypto/tls"
	"slices"
	"sync/atomic"
)

// siteSession is a tls.ClientSessionCache for one link.
//
// It keeps the session in its encoded form. The parsed certificates take several times as much, and in a broad crawl
// hardly any session is resumed.
type siteSession struct {
	latest atomic.Pointer[encodedSession]
}

type encodedSession struct{ ticket, state []byte }

// Get implements tls.ClientSessionCache.
func (s *siteSession) Get(string) (*tls.ClientSessionState, bool) {
	encoded := s.latest.Load()
	if encoded == nil {
		return nil, false
	}
	state, err := tls.ParseSessionState(encoded.state)
	if err != nil {
		return nil, false
	}
	session, err := tls.NewResumptionState(encoded.ticket, state)
	return session, err == nil
}

// Put implements tls.ClientSessionCache. A nil session removes the present one.
func (s *siteSession) Put(_ string, session *tls.ClientSessionState) {
	s.latest.Store(encodeSession(session))
}

func encodeSession(session *tls.ClientSessionState) *encodedSession {
	ticket, state, err := session.ResumptionState()
	if err != nil || state == nil {
		return nil
	}
	text, err := state.Bytes()
	if err != nil {
		return nil
	}
	return &encodedSession{ticket: slices.Clone(ticket), state: text}
}
