package v1

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"
)

// MaxInlineCloudInit is the maximum decoded size of inline user-data, which is stored in every
// run's history. Use secretRef for more.
const MaxInlineCloudInit = 512 << 10

// redactedPrefix starts the placeholder "redacted:sha256:<hex>:<bytes>", which replaces inline
// user-data in all output. Applying the placeholder keeps the stored content.
const redactedPrefix = "redacted:sha256:"

var placeholder = regexp.MustCompile(`^` + redactedPrefix + `([0-9a-f]{64}):[1-9][0-9]{0,9}$`)

// Bytes returns the decoded inline user-data. It is empty for a secretRef.
func (c CloudInit) Bytes() []byte {
	if c.InlineBase64 == "" {
		return []byte(c.Inline)
	}
	raw, _ := base64.StdEncoding.DecodeString(c.InlineBase64) // checked by Validate
	return raw
}

// Digest returns the hexadecimal SHA-256 of userData.
func Digest(userData []byte) string {
	sum := sha256.Sum256(userData)
	return hex.EncodeToString(sum[:])
}

// IsRedacted reports whether the user-data is a placeholder.
func (c CloudInit) IsRedacted() bool { return strings.HasPrefix(c.Inline, redactedPrefix) }

// StandsFor returns the digest in a placeholder, and whether c is a well-formed placeholder.
func (c CloudInit) StandsFor() (digest string, ok bool) {
	match := placeholder.FindStringSubmatch(c.Inline)
	if match == nil || c.InlineBase64 != "" || c.SecretRef != nil {
		return "", false
	}
	return match[1], true
}

// Redacted replaces inline user-data with a placeholder that holds its digest and size.
func (c CloudInit) Redacted() CloudInit {
	raw := c.Bytes()
	if c.SecretRef != nil || len(raw) == 0 || c.IsRedacted() {
		return c
	}
	return CloudInit{Inline: fmt.Sprintf("%s%s:%d", redactedPrefix, Digest(raw), len(raw))}
}

// Redacted returns the spec with its user-data redacted.
func (s ProxySpec) Redacted() ProxySpec {
	s.CloudInit = s.CloudInit.Redacted()
	return s
}

// Restored replaces a placeholder in s with the user-data of stored. It returns a *FieldError if
// the placeholder is for other content.
func (s ProxySpec) Restored(stored ProxySpec) (ProxySpec, error) {
	if !s.CloudInit.IsRedacted() {
		return s, nil
	}
	if s.CloudInit != stored.CloudInit.Redacted() {
		return s, &FieldError{
			"spec.cloudInit.inline", s.CloudInit.Inline,
			"does not match the stored cloud-init; send the content instead of the placeholder",
		}
	}
	s.CloudInit = stored.CloudInit
	return s, nil
}

// SecretVariablePrefix starts the name of each environment variable that holds a secret.
const SecretVariablePrefix = "EGRESSFLEET_SECRET_" //nolint:gosec // a name, not a secret
