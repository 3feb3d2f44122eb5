package proxy

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// hashers holds every version of the spec hash. A stored hash is checked with its own version,
// so adding one does not replace instances. A Pool with secrets compares only the newest.
var hashers = map[string]func(s v1.ProxySpec, userData string) string{"v1": hashV1}

const hashNewest = "v1"

// SpecHash hashes the fields whose change replaces the instance, except the login and the
// certificate. userData is a digest.
func SpecHash(s v1.ProxySpec, userData string) string {
	return hashNewest + ":" + hashers[hashNewest](s, userData)
}

// MatchesSpecHash reports whether a recorded spec hash matches s. userData is the digest of its
// user-data.
func MatchesSpecHash(recorded string, s v1.ProxySpec, userData string) bool {
	version, sum, _ := strings.Cut(recorded, ":")
	hash, known := hashers[version]
	return known && hash(s, userData) == sum
}

// hashV1 lists its fields explicitly, so that new spec fields do not change it. Package specfield
// declares which fields replace an instance.
func hashV1(s v1.ProxySpec, userData string) string {
	p := s.Placement
	in, _ := json.Marshal([]any{p.Region, p.Zone, p.MachineType, p.Image, userData, s.Port})
	sum := sha256.Sum256(in)
	return hex.EncodeToString(sum[:16])
}

// specMark is stored on an instance so that its Proxy can be adopted after a database loss.
// Never rename or retype a field.
type specMark struct {
	Placement v1.Placement `json:"placement,omitzero"`
	Port      int          `json:"port"`
	CloudInit v1.CloudInit `json:"cloudInit,omitzero"` // redacted
	Digest    string       `json:"cloudInitSHA256,omitempty"`
	SpecHash  string       `json:"specHash"`

	AuthRef     *v1.SecretRef `json:"authRef,omitempty"`
	LoginDigest string        `json:"loginDigest,omitempty"`
	Pool        string        `json:"pool,omitempty"`

	TLS         *v1.SecretRef  `json:"tls,omitempty"`
	Certificate v1.Certificate `json:"certificate,omitzero"`
}

// SpecMark returns the mark for an instance of s, which must have no authRef or tls. userData is
// the digest of its user-data.
func SpecMark(s v1.ProxySpec, userData string) string { return newSpecMark(s, userData).String() }

func newSpecMark(s v1.ProxySpec, userData string) specMark {
	return specMark{
		Placement: s.Placement, Port: s.Port, CloudInit: s.CloudInit.Redacted(),
		Digest: userData, SpecHash: SpecHash(s, userData), AuthRef: s.AuthRef, TLS: s.TLS,
	}
}

func (m specMark) String() string {
	out, _ := json.Marshal(m)
	return string(out)
}
