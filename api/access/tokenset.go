package access

import "crypto/sha256"

// tokenSet is a parsed tokens file. It is immutable once in use.
type tokenSet struct {
	entries []tokenEntry
	bySum   map[string]int // positions in entries
	byName  map[string]int
	// maybeTruncated is set if the file has no tokens and, unlike "tokens: []", could be the start
	// of one that has.
	maybeTruncated bool
}

type tokenEntry struct {
	sum   []byte
	grant *Grant
}

// find returns a token's entry, or the zero entry. The lookup's timing depends only on the
// token's hash, so it does not help to guess a token.
func (s *tokenSet) find(token string) tokenEntry {
	sum := sha256.Sum256([]byte(token))
	if i, ok := s.bySum[string(sum[:])]; ok && token != "" {
		return s.entries[i]
	}
	return tokenEntry{}
}

// named returns the entry with a name, or the zero entry.
func (s *tokenSet) named(name string) tokenEntry {
	if i, ok := s.byName[name]; ok {
		return s.entries[i]
	}
	return tokenEntry{}
}

// carryOver moves unchanged grants, with their rate limiters, into next.
func (s *tokenSet) carryOver(next *tokenSet) {
	for _, old := range s.entries {
		if i, ok := next.bySum[string(old.sum)]; ok && next.entries[i].grant.equal(old.grant) {
			next.entries[i].grant = old.grant
		}
	}
}

// revokeChanged revokes the grants that were not carried over into next.
func (s *tokenSet) revokeChanged(next *tokenSet) {
	for _, old := range s.entries {
		if i, ok := next.bySum[string(old.sum)]; !ok || next.entries[i].grant != old.grant {
			old.grant.revoke(!ok)
		}
	}
}
