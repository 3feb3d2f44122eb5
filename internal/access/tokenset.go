package access

import (
	"crypto/sha256"
	"slices"
)

// tokenSet is a parsed tokens file. It is immutable once in use.
type tokenSet struct {
	entries []tokenEntry
	bySum   map[string]int // positions in entries
	byName  map[string]int
	text    []byte // of the file
}

// newTokenSet indexes entries. Of two with one name, the first keeps it.
func newTokenSet(entries []tokenEntry, text []byte) *tokenSet {
	s := &tokenSet{entries: entries, bySum: map[string]int{}, byName: map[string]int{}, text: text}
	for i, entry := range slices.Backward(entries) {
		s.bySum[string(entry.sum)] = i
		s.byName[entry.grant.Name] = i
	}
	return s
}

// withNewOf returns s, and the tokens that only edited has.
func (s *tokenSet) withNewOf(edited *tokenSet) *tokenSet {
	entries := slices.Clone(s.entries)
	for _, entry := range edited.entries {
		if _, exists := s.bySum[string(entry.sum)]; !exists {
			entries = append(entries, entry)
		}
	}
	return newTokenSet(entries, s.text)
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
		i, ok := next.bySum[string(old.sum)]
		if !ok || next.entries[i].grant == old.grant {
			continue // a set that has been in force before may still have readers
		}
		if next.entries[i].grant.equal(old.grant) {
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
