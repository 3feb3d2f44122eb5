// Package botauth implements Web Bot Auth, with which a crawler proves who it is, whatever its address.
//
// The crawler signs each request (RFC 9421), and names a directory of its public keys, which its operator publishes.
// The formats are those of draft-ietf-webbotauth-httpsig-protocol.
package botauth

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

const (
	requestTag   = "web-bot-auth"
	requestLabel = "sig1"
	// requestLifetime bounds how long a captured request can be replayed.
	requestLifetime = time.Minute
	nonceBytes      = 64
)

// Form is how the header Signature-Agent names the directory. Verifiers disagree on it. The zero value is FormString.
type Form string

// The forms.
const (
	FormString        Form = "string"         // "https://bot.example", which Cloudflare requires
	FormDictionary    Form = "dictionary"     // sig1="https://bot.example", as in the draft's version 00
	FormDictionaryURL Form = "dictionary-url" // the same with DirectoryPath, as in its version 01
)

// Identity is a crawler's keys, and where they are published. It does not change.
type Identity struct {
	Origin string // of the directory, such as https://bot.example; see ParseOrigin
	Keys   []Key  // the first one signs, and all are published
}

// Request is what a signature covers.
type Request struct {
	Method       string
	Host         string // the value of Host or :authority, for a request over TLS
	PathAndQuery string // as it is sent
}

// Sign sets the headers that prove that r comes from id. They expire after a minute, and serve one attempt.
func (id *Identity) Sign(h http.Header, r Request, form Form) {
	nonce := make([]byte, nonceBytes)
	_, _ = rand.Read(nonce) // it never fails
	now := time.Now()
	key := id.Keys[0]
	path, _, _ := strings.Cut(r.PathAndQuery, "?")
	agentHeader, agent := id.agent(form, requestLabel)
	covered := []component{
		{`"@authority"`, strings.TrimSuffix(strings.ToLower(r.Host), ":443")},
		{`"@method"`, r.Method},
		{`"@path"`, path},
		agent,
	}
	input, signature := key.signature(requestLabel, covered, requestParameters(key, now, now.Add(requestLifetime), nonce))
	h.Set("Signature-Agent", agentHeader)
	h.Set("Signature-Input", input)
	h.Set("Signature", signature)
}

// agent returns the value of Signature-Agent, and the component that covers it. member is its key in a dictionary.
func (id *Identity) agent(form Form, member string) (header string, covered component) {
	value := `"` + id.Origin + `"`
	if form == FormDictionaryURL {
		value = `"` + id.DirectoryURL() + `"`
	}
	if form == FormDictionary || form == FormDictionaryURL {
		return member + "=" + value, component{`"signature-agent";key="` + member + `"`, value}
	}
	return value, component{`"signature-agent"`, value}
}

func requestParameters(key Key, created, expires time.Time, nonce []byte) string {
	return fmt.Sprintf(`;created=%d;keyid="%s";alg="ed25519";expires=%d;nonce="%s";tag="%s"`,
		created.Unix(), key.ID, expires.Unix(), base64.StdEncoding.EncodeToString(nonce), requestTag)
}

// HasSignature reports whether a request has a signature of any kind. Another one beside it could invalidate it.
func HasSignature(h http.Header) bool { return len(h["Signature"])+len(h["Signature-Input"]) > 0 }

// IsSigned reports whether a request has a signature of Web Bot Auth, by whichever crawler.
func IsSigned(h http.Header) bool {
	hasTag := func(input string) bool { return strings.Contains(input, `tag="`+requestTag+`"`) }
	return slices.ContainsFunc(h["Signature-Input"], hasTag)
}

// component is a part of a message that a signature covers.
type component struct {
	identifier string // with its quotes and parameters
	value      string
}

// signature returns one member each for the headers Signature-Input and Signature.
func (k Key) signature(label string, covered []component, parameters string) (input, signature string) {
	identifiers := make([]string, len(covered))
	for i, c := range covered {
		identifiers[i] = c.identifier
	}
	input = "(" + strings.Join(identifiers, " ") + ")" + parameters
	signed := k.sign(signatureBase(covered, input))
	return label + "=" + input, label + "=" + byteSequence(signed)
}

// signatureBase returns the text that is signed (RFC 9421, section 2.5).
func signatureBase(covered []component, input string) []byte {
	var base []byte
	for _, c := range covered {
		base = fmt.Appendf(base, "%s: %s\n", c.identifier, c.value)
	}
	return fmt.Appendf(base, `"@signature-params": %s`, input)
}

// byteSequence follows RFC 9651, section 4.1.8.
func byteSequence(b []byte) string { return ":" + base64.StdEncoding.EncodeToString(b) + ":" }
