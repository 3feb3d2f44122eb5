package robots

import (
	"slices"

	"github.com/cespare/xxhash/v2"
)

const (
	// maxExits bounds a set of exits, which would otherwise grow for as long as a fleet rotates.
	maxExits = 32 << 10
	// exitBytes is the size of an exit in a set.
	exitBytes = 8
)

// Exits is a set of exit IDs. It does not change. The zero value is empty.
type Exits struct {
	hashes []uint64 // sorted
}

// Has reports whether an exit is in the set.
func (e Exits) Has(exitID string) bool {
	_, found := slices.BinarySearch(e.hashes, xxhash.Sum64String(exitID))
	return found
}

// IsEmpty reports whether the set has no exit.
func (e Exits) IsEmpty() bool { return len(e.hashes) == 0 }

// With returns the set with further exits. If that would be too large, it has only those.
func (e Exits) With(exitIDs ...string) Exits {
	if len(e.hashes)+len(exitIDs) > maxExits {
		e = Exits{}
	}
	hashes := make([]uint64, 0, len(e.hashes)+len(exitIDs))
	hashes = append(hashes, e.hashes...)
	for _, id := range exitIDs {
		hash := xxhash.Sum64String(id)
		if i, found := slices.BinarySearch(hashes, hash); !found {
			hashes = slices.Insert(hashes, i, hash)
		}
	}
	return Exits{hashes: hashes}
}

func (e Exits) size() int { return cap(e.hashes) * exitBytes }
