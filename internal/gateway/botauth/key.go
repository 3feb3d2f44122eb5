package botauth

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
)

// testKeyID is the key of RFC 9421, appendix B.1.4, which every example uses.
const testKeyID = "poqkLGiymh_W0uP6PZFw-dvez3QJT5SolqXBCW38r0U"

const pemType = "PRIVATE KEY"

// Key is an Ed25519 key pair.
type Key struct {
	ID     string // its JWK thumbprint, which signatures give as keyid
	public ed25519.PublicKey
	// sign holds the private half. No formatter or logger can look inside a function.
	sign func(message []byte) []byte
}

func newKey(private ed25519.PrivateKey) Key {
	public := ed25519.PublicKey(private[ed25519.SeedSize:])
	return Key{
		ID:     thumbprint(base64.RawURLEncoding.EncodeToString(public)),
		public: public,
		sign:   func(message []byte) []byte { return ed25519.Sign(private, message) },
	}
}

// thumbprint follows RFC 7638 and RFC 8037, appendix A.3. x is the public key in base64url.
func thumbprint(x string) string {
	sum := sha256.Sum256([]byte(`{"crv":"Ed25519","kty":"OKP","x":"` + x + `"}`))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// GenerateKey returns a new key, and the same as PKCS #8 PEM.
func GenerateKey() (key Key, pemText []byte, err error) {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return Key{}, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return Key{}, nil, err
	}
	return newKey(private), pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: der}), nil
}

// ParseKey reads PKCS #8 PEM. Its error completes a sentence about the file, and quotes nothing from it.
func ParseKey(pemText []byte) (Key, error) {
	const advice = `; make a key with "egressfleet identity create"`
	block, rest := pem.Decode(pemText)
	if block == nil && bytes.Contains(pemText, []byte(pemType)) {
		return Key{}, errors.New("is damaged or cut short; restore it from a backup")
	}
	if block == nil || block.Type != pemType {
		return Key{}, errors.New(`is not an unencrypted key in PEM, which begins with "BEGIN ` + pemType + `"` + advice)
	}
	if bytes.Contains(rest, []byte(pemType)) {
		return Key{}, errors.New("has more than one key; give each its own file")
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	private, isEd25519 := parsed.(ed25519.PrivateKey)
	if err != nil || !isEd25519 {
		return Key{}, errors.New("is not an Ed25519 key" + advice)
	}
	key := newKey(private)
	if key.ID == testKeyID {
		return Key{}, errors.New("is the test key of RFC 9421, with which anybody can sign" + advice)
	}
	return key, nil
}
