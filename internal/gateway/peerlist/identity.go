package peerlist

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
)

// shortIDLength gives 60 random bits. A cursor of /v1/requests holds the ID of every gateway, so it is short.
const shortIDLength = 15

// Secret is what a gateway process proves its ID with. Only its peers get it.
type Secret string

// NewSecret returns the secret of a new process.
func NewSecret() Secret { return Secret(rand.Text()) }

// ID tells the process from every other, and is public.
func (s Secret) ID() string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:])
}

// ShortID is the start of the ID. It names the process where nothing has to be proved.
func (s Secret) ShortID() string { return s.ID()[:shortIDLength] }

// IsID reports whether text has the form of a Secret's ID.
func IsID(text string) bool {
	sum, err := hex.DecodeString(text)
	return err == nil && len(sum) == sha256.Size
}
