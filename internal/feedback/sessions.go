package feedback

import (
	"crypto/sha256"
	"encoding/base64"
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/banlist"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

// sessionKey keeps sticky ids, which may name accounts, out of workflow history.
func sessionKey(token, id string) string {
	sum := sha256.Sum256([]byte(token + " " + id)) // a token's name has no space
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// ForwardSession passes a ban report on to whichever gateway has pinned a sticky id of the named
// token. It returns false if the Store reaches no other process.
func (s *Store) ForwardSession(token, id, domain string) bool {
	if s.fleet == nil {
		return false
	}
	now, key := s.clock.Now().UTC(), sessionKey(token, id)
	owner := "token:" + token // each token has its own share of the storage
	s.sessions.add(owner, domain, key, now.UnixNano())
	// The ban's expiry cannot stand in for the time: a session is often pinned and reported within one second.
	stored := banlist.Key{Kind: banlist.Session, Name: key, At: now}
	s.enqueue(feedbackmsg.Report{Namespace: owner, EgressIP: stored.String(), Domain: domain, At: now})
	return true
}

// SessionReportedAt returns the latest forwarded report about a sticky id of the named token,
// for host or a parent domain. It returns zero values if there is none.
func (s *Store) SessionReportedAt(token, id, host string) (domain string, at time.Time) {
	if s.sessions.empty() {
		return "", time.Time{}
	}
	domain, nanos := s.sessions.latest(withParents(host), sessionKey(token, id))
	if nanos <= s.clock.Now().Add(-s.policy.BanFor).UnixNano() {
		return "", time.Time{}
	}
	return domain, time.Unix(0, nanos).UTC()
}

// splitSessions divides the workflow's list into ban expiries and the times of session reports.
func splitSessions(stored map[string]map[string]int64) (exits, sessions map[string]map[string]int64) {
	if stored == nil {
		return nil, nil
	}
	exits, sessions = map[string]map[string]int64{}, map[string]map[string]int64{}
	for domain, keys := range stored {
		for text, value := range keys {
			key := banlist.ParseKey(text)
			var table map[string]map[string]int64
			switch key.Kind {
			case banlist.Exit:
				table = exits
			case banlist.Session:
				table = sessions
				value = key.At.UnixNano()
			default:
				continue
			}
			if table[domain] == nil {
				table[domain] = map[string]int64{}
			}
			table[domain][key.Name] = max(table[domain][key.Name], value)
		}
	}
	return exits, sessions
}
