package access

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/time/rate"

	"github.com/egressfleet/egressfleet/internal/document"
)

const maxFileBytes = 4 << 20

// fileFormat keeps every value out of errors, because a token may have been pasted anywhere.
var fileFormat = document.Format{Limit: maxFileBytes, Strict: true}

// tokenConfig is one item of the file's tokens list. Restrictions stay undecoded, because an
// empty one must not pass for an omitted one, which allows everything.
type tokenConfig struct {
	Name       string         `json:"name"`
	SHA256     string         `json:"sha256"`
	Scopes     []Scope        `json:"scopes" document:"lower"`
	Namespaces document.Value `json:"namespaces"`
	Labels     document.Value `json:"labels"` // label selector
	// Sites lists the domains and addresses that it may reach through the gateway.
	Sites document.Value `json:"sites"`
	// SharedSecrets lists the NAME/KEY pairs that its specs may refer to.
	SharedSecrets document.Value `json:"sharedSecrets"`
	// PerSecond is the sustained request rate.
	PerSecond float64 `json:"requestsPerSecond"`
}

const (
	defaultRate  = 50 // requests per second
	maxRate      = 1_000_000
	burstSeconds = 2 // the burst is this many seconds of requests
)

const (
	hashAdvice = `create a token with "egressfleet token create", or hash an existing one with "egressfleet token hash"`
	notLabel   = "is not a DNS label; use up to 63 lower-case letters, digits and -"
	scopeList  = "discovery, read, write, admin, gateway or sign"
)

var dnsLabel = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// parse decodes a tokens file.
func parse(text []byte) (*tokenSet, error) {
	root, err := fileFormat.One(text)
	switch {
	case err != nil:
		return nil, err
	case root.IsList():
		return nil, root.Errorf(`the file is a list; put the line "tokens:" above it`)
	case !root.IsNull() && !root.IsMapping():
		return nil, root.Errorf(`the file is not a mapping with the key "tokens"; %s`, hashAdvice)
	}
	if err := refusePlainToken(root); err != nil {
		return nil, err
	}
	if _, err := root.Fields("tokens"); err != nil {
		return nil, err
	}
	list := root.Get("tokens")
	if list.IsEmpty() {
		return &tokenSet{}, nil
	}
	items, err := list.Items()
	if err != nil {
		return nil, err
	}
	return parseEntries(items)
}

func parseEntries(items []document.Value) (*tokenSet, error) {
	tokens := &tokenSet{bySum: map[string]int{}, byName: map[string]int{}}
	terms := 0
	for i, v := range items {
		entry, err := parseEntry(v)
		if err != nil {
			return nil, err
		}
		if terms += selectorTerms(entry.grant.Labels()); terms > maxSelectorTerms {
			return nil, v.Get("labels").Errorf("the file's selectors have more than %d terms; shorten them", maxSelectorTerms)
		}
		if j, ok := tokens.byName[entry.grant.Name]; ok {
			return nil, v.Get("name").Errorf("duplicates tokens[%d]; rename one", j)
		}
		if j, ok := tokens.bySum[string(entry.sum)]; ok {
			return nil, v.Get("sha256").Errorf("duplicates tokens[%d]; give each entry its own token", j)
		}
		tokens.byName[entry.grant.Name], tokens.bySum[string(entry.sum)] = i, i
		tokens.entries = append(tokens.entries, entry)
	}
	return tokens, nil
}

func refusePlainToken(v document.Value) error {
	for _, key := range []string{"token", "secret", "password", "key", "value"} {
		if plain := v.Get(key); plain.Exists() && !plain.IsList() {
			return plain.Errorf("the file holds only the hash of a token, as sha256; %s", hashAdvice)
		}
	}
	return nil
}

func parseEntry(v document.Value) (tokenEntry, error) {
	if !v.IsMapping() {
		return tokenEntry{}, v.Errorf("is not a mapping with name, sha256 and scopes; %s", hashAdvice)
	}
	if err := refusePlainToken(v); err != nil {
		return tokenEntry{}, err
	}

	c := tokenConfig{PerSecond: defaultRate}
	if err := v.Decode(&c); err != nil {
		return tokenEntry{}, err
	}
	sum, err := hex.DecodeString(strings.TrimSpace(c.SHA256))
	switch {
	case c.Name == "":
		return tokenEntry{}, v.Get("name").Errorf("is required; name the client, such as crawlers")
	case !dnsLabel.MatchString(c.Name):
		return tokenEntry{}, v.Get("name").Errorf(notLabel)
	case err != nil || len(sum) != sha256.Size:
		return tokenEntry{}, v.Get("sha256").Errorf("is not a SHA-256 of %d hexadecimal digits; %s",
			2*sha256.Size, hashAdvice)
	case c.PerSecond <= 0 || c.PerSecond > maxRate:
		return tokenEntry{}, v.Get("requestsPerSecond").Errorf("is out of range; use a rate above 0, up to %d", maxRate)
	}

	sign := slices.Contains(c.Scopes, ScopeSign)
	g := &Grant{
		Name: c.Name, gateway: sign || slices.Contains(c.Scopes, ScopeGateway), sign: sign, done: make(chan struct{}),
		limiter: rate.NewLimiter(rate.Limit(c.PerSecond), max(1, int(burstSeconds*c.PerSecond))),
	}
	if g.scope, err = highestScope(c.Scopes, v.Get("scopes")); err != nil {
		return tokenEntry{}, err
	}
	return tokenEntry{sum, g}, c.restrict(g)
}

// highestScope returns the highest ordered scope, or "" for a token that is only for the gateway.
func highestScope(scopes []Scope, source document.Value) (highest Scope, _ error) {
	if len(scopes) == 0 {
		return "", source.Errorf("is empty; use %s", scopeList)
	}
	for i, s := range scopes {
		if s != ScopeGateway && s != ScopeSign && !slices.Contains(Scopes(), s) {
			items, _ := source.Items() // already decoded
			return "", items[i].Errorf("is not a scope; use %s, and write several as [read, gateway]", scopeList)
		}
		if slices.Index(Scopes(), s) > slices.Index(Scopes(), highest) {
			highest = s
		}
	}
	return highest, nil
}
