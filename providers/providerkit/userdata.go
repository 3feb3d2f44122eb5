package providerkit

import (
	"encoding/base64"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/userdata"
)

// CheckUserData returns an ErrPermanent unless a backend that takes up to limit bytes in the given
// format can deliver userData unchanged.
func CheckUserData(userData []byte, limit int, format providers.UserData) error {
	if len(userData) > limit {
		return Permanentf("spec.cloudInit: %d bytes exceed the backend's limit of %d; "+
			"shorten it, or move its files into the image", len(userData), limit)
	}
	if err := userdata.Check(userData, format); err != nil {
		return Permanentf("spec.cloudInit: %v", err)
	}
	return nil
}

// minEchoBytes is the shortest match with user-data that is not treated as coincidence.
const minEchoBytes = 8

// ContainsUserData reports whether message contains a line of userData or the start of its base64
// encoding. APIs quote the values that they reject, and user-data may hold secrets.
func ContainsUserData(message string, userData []byte) bool {
	encoded := base64.StdEncoding.EncodeToString(userData)
	if len(encoded) >= 2*minEchoBytes && strings.Contains(message, encoded[:2*minEchoBytes]) {
		return true
	}
	for line := range strings.Lines(string(userData)) {
		if line = strings.TrimSpace(line); len(line) >= minEchoBytes && strings.Contains(message, line) {
			return true
		}
	}
	return false
}
