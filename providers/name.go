package providers

import (
	"crypto/sha256"
	"encoding/base32"
	"strings"
)

// nameBytes encodes to 16 base32 characters without padding.
const nameBytes = 10

// NameFromUID derives an instance name from a UID: "proxy-" and 16 lowercase base32 characters,
// which is a valid DNS label. The name is Create's idempotency key, so the mapping must never
// change. Contract §6.
func NameFromUID(uid string) string {
	sum := sha256.Sum256([]byte(uid))
	return "proxy-" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:nameBytes]))
}
