package cloudapi

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/egressfleet/egressfleet/providers"
)

// Placed is an optional interface of a provider that can tell from its settings and credentials where it looks for
// instances. A provider that keeps all its places finds the same instances as before. One that loses a place may still
// find them, as with a new token for the same account, and only its backend can tell.
type Placed interface {
	// Places returns results of Place, for the credentials as they are now. It returns nil if those cannot be read. It
	// does not contact the backend.
	Places() []string
}

// PlacesOf returns the places of p, or nil if they are unknown.
func PlacesOf(p providers.Provider) []string {
	if placed, ok := providers.As[Placed](p); ok {
		return placed.Places()
	}
	return nil
}

// Place returns a digest of the values that select one project, account, namespace or host. Unlike the values, it is no
// secret. Temporal stores it, so a provider must keep passing the same values.
func Place(values ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", values))
	return hex.EncodeToString(sum[:8])
}

// TokenPlaces implements Placed for a cloud on which only the token selects the account.
func TokenPlaces(endpoint, tokenFile string) []string {
	token, err := readToken(tokenFile)
	if err != nil {
		return nil
	}
	return []string{Place(endpoint, token)}
}
