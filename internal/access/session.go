package access

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"
)

// A sealed session has the form v2.NAME.CIPHERTEXT, in which NAME is the token's. The ciphertext is the
// Session, encrypted with AES-GCM under a key derived from the token's hash.
//
// Sealing a session requires the token, and decrypting one requires the file. A MAC keyed by
// the file alone would let anyone who can read the file forge a session. Sessions are stateless,
// so every process with the same file can open them.
const (
	sessionVersion = "v2"
	sessionKeyInfo = "egressfleet session " + sessionVersion
)

// AnyUser is the User of a session that is not tied to a Unix user.
const AnyUser = -1

// Session is what a browser's cookie holds. Resume checks Token and Until, and leaves the rest to its caller.
type Session struct {
	Token        string    `json:"token"` // the secret itself
	Until        time.Time `json:"until"`
	ID           string    `json:"id"` // differs for each login
	Installation string    `json:"installation"`
	User         int       `json:"user"` // the ID of the only Unix user who may use the session, or AnyUser
}

// Seal returns a session as the value of a cookie, or "" if its token is unknown.
func (f *File) Seal(s Session) string {
	entry := f.current().find(s.Token)
	if entry.grant == nil {
		return ""
	}
	return entry.seal(s)
}

// seal encrypts s under e's key without verifying its token.
func (e tokenEntry) seal(s Session) string {
	aead, err := e.aead()
	if err != nil {
		return ""
	}
	plaintext, err := json.Marshal(s)
	if err != nil {
		return ""
	}
	header := e.sessionHeader()
	ciphertext := aead.Seal(nil, nil, plaintext, []byte(header)) //nolint:gosec // the AEAD generates its own nonces
	return header + "." + base64.RawURLEncoding.EncodeToString(ciphertext)
}

// Resume returns the grant and the content of a sealed session. The grant is nil if the session is invalid or
// expired, or if its token has been removed.
func (f *File) Resume(sealed string, now time.Time) (*Grant, Session) {
	parts := strings.Split(sealed, ".")
	if len(parts) != 3 || parts[0] != sessionVersion {
		return nil, Session{}
	}
	entry := f.current().named(parts[1])
	ciphertext, err := base64.RawURLEncoding.Strict().DecodeString(parts[2])
	if err != nil || entry.grant == nil {
		return nil, Session{}
	}
	session, ok := entry.open(ciphertext)
	if !ok || !now.Before(session.Until) {
		return nil, Session{}
	}
	return entry.grant, session
}

// open decrypts a session, and reports whether it holds e's token.
func (e tokenEntry) open(ciphertext []byte) (s Session, ok bool) {
	aead, err := e.aead()
	if err != nil {
		return Session{}, false
	}
	plaintext, err := aead.Open(nil, nil, ciphertext, []byte(e.sessionHeader()))
	if err != nil {
		return Session{}, false
	}
	if err := json.Unmarshal(plaintext, &s); err != nil {
		return Session{}, false
	}
	sum := sha256.Sum256([]byte(s.Token))
	return s, subtle.ConstantTimeCompare(sum[:], e.sum) == 1
}

func (e tokenEntry) sessionHeader() string { return sessionVersion + "." + e.grant.Name }

func (e tokenEntry) aead() (cipher.AEAD, error) {
	const keyBytes = 32
	key, err := hkdf.Key(sha256.New, e.sum, nil, sessionKeyInfo, keyBytes)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
