package botauth

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
)

// Where and as what a directory is served.
const (
	DirectoryPath = "/.well-known/http-message-signatures-directory"
	DirectoryType = "application/http-message-signatures-directory+json"
)

const (
	directoryTag = "http-message-signatures-directory"
	// requestedAuthority is the component that ties a directory to its host.
	requestedAuthority = `"@authority";req`
)

// ParseOrigin returns the origin of a directory in its standard spelling. text is that origin, or the directory's URL.
// The error does not quote it, because it may hold a login.
func ParseOrigin(text string) (string, error) {
	invalid := errors.New("is not an HTTPS origin; write only the scheme and the host, such as https://bot.example")
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.User != nil {
		return "", invalid
	}
	if !slices.Contains([]string{"", "/", DirectoryPath}, u.Path) || u.RawQuery != "" || u.Fragment != "" {
		return "", errors.New("has a path or a query; remove it, because verifiers look only at " + DirectoryPath)
	}
	host, err := hostname.Parse(u.Hostname())
	if err != nil {
		return "", invalid
	}
	port := uint64(443)
	if u.Port() != "" {
		port, err = strconv.ParseUint(u.Port(), 10, 16)
	}
	if err != nil || port == 0 {
		return "", errors.New("has a port that is out of range; use 1 to 65535")
	}
	return "https://" + strings.TrimSuffix(net.JoinHostPort(host.Name, strconv.FormatUint(port, 10)), ":443"), nil
}

// DirectoryURL returns where verifiers fetch the keys.
func (id *Identity) DirectoryURL() string { return id.Origin + DirectoryPath }

func (id *Identity) authority() string { return strings.TrimPrefix(id.Origin, "https://") }

// Directory returns the response that publishes the public keys. Each key signs it, to show that the host has that key.
// The body is the same for the same keys.
func (id *Identity) Directory(created, expires time.Time) (h http.Header, body string) {
	keys := make([]string, len(id.Keys))
	for i, key := range id.Keys {
		keys[i] = fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","kid":"%s","x":"%s","use":"sig"}`,
			key.ID, base64.RawURLEncoding.EncodeToString(key.public))
	}
	body = `{"keys":[` + strings.Join(keys, ",") + `]}`
	digest := contentDigest([]byte(body))

	covered := []component{{requestedAuthority, id.authority()}, {`"content-digest"`, digest}}
	inputs := make([]string, len(id.Keys))
	signatures := make([]string, len(id.Keys))
	for i, key := range id.Keys {
		label := "binding"
		if i > 0 {
			label += strconv.Itoa(i + 1)
		}
		parameters := fmt.Sprintf(`;created=%d;expires=%d;keyid="%s";tag="%s"`,
			created.Unix(), expires.Unix(), key.ID, directoryTag)
		inputs[i], signatures[i] = key.signature(label, covered, parameters)
	}
	return http.Header{
		"Content-Type":    {DirectoryType},
		"Content-Digest":  {digest},
		"Signature-Input": {strings.Join(inputs, ", ")},
		"Signature":       {strings.Join(signatures, ", ")},
	}, body
}

// contentDigest follows RFC 9530.
func contentDigest(body []byte) string {
	sum := sha256.Sum256(body)
	return "sha-256=" + byteSequence(sum[:])
}
