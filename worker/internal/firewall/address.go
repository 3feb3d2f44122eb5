package firewall

import (
	"net/netip"
	"slices"
	"time"
)

const (
	// confirmations is how many answers in a row must give a new address before it is used.
	confirmations = 3
	// settleTime is how long the address stays fixed after answers have disagreed. A machine whose
	// connections alternate between two uplinks would otherwise keep changing its firewalls.
	settleTime = 5 * time.Minute
	// staleAfter is how many rounds in a row must fail before that is reported.
	staleAfter = 2
)

// knowledge is what the rounds of lookups have shown about this machine's public address.
type knowledge struct {
	address netip.Addr // invalid until the first answer
	// rival is another address from the last round whose answers disagreed, which ran at disagreedAt.
	rival       netip.Addr
	disagreedAt time.Time
	failures    int   // consecutive failed rounds
	err         error // of the last of them
}

// needsMore reports whether a round with these answers must ask again.
func (k knowledge) needsMore(answers []netip.Addr) bool {
	if len(answers) == 0 {
		return true
	}
	isNew := k.address.IsValid() && answers[0] != k.address
	return isNew && len(answers) < confirmations
}

// after returns the knowledge after a round. err is set if a lookup failed, which ends a round and
// leaves the address as it is.
func (k knowledge) after(answers []netip.Addr, err error, now time.Time) knowledge {
	if err != nil {
		k.failures = k.failures + 1
		k.err = err
		return k
	}
	k.failures = 0
	k.err = nil
	if now.Sub(k.disagreedAt) >= settleTime {
		k.rival = netip.Addr{}
	}
	disagree := slices.ContainsFunc(answers, func(a netip.Addr) bool { return a != answers[0] })
	switch {
	case disagree:
		k.rival = answers[0]
		k.disagreedAt = now
	case !k.rival.IsValid():
		k.address = answers[0]
	}
	return k
}

// stale reports whether the address may have changed unnoticed.
func (k knowledge) stale() bool { return k.failures >= staleAfter }
