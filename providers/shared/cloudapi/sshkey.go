package cloudapi

import (
	"crypto/ed25519"
	"strings"

	"golang.org/x/crypto/ssh"
)

// DiscardedKey returns a new public key as a line of authorized_keys, and drops its private half.
// Some clouds set a root password, and e-mail it, for an instance that has no key.
func DiscardedKey() (publicKey string, err error) {
	raw, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		return "", err
	}
	public, err := ssh.NewPublicKey(raw)
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public))), nil
}
