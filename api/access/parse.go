package access

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
)

// tokenConfig is one item of the file's tokens list.
type tokenConfig struct {
	Name       string   `yaml:"name"`
	SHA256     string   `yaml:"sha256"`
	Scopes     []Scope  `yaml:"scopes"`
	Namespaces []string `yaml:"namespaces"`
	Labels     string   `yaml:"labels"` // label selector
	// SharedSecrets lists the NAME/KEY pairs that its specs may refer to; nil allows all.
	SharedSecrets []string `yaml:"sharedSecrets"`
	// PerSecond is the sustained request rate.
	PerSecond *float64 `yaml:"requestsPerSecond"`
}

const (
	defaultRate  = 50 // requests per second
	burstSeconds = 2  // the burst is this many seconds of requests
)

// hashPattern matches text that may be a hash or a token.
var hashPattern = regexp.MustCompile(`[0-9a-fA-F]{16,}`)

// parse decodes a tokens file. It masks hashes in errors, even one misplaced as a key.
func parse(text []byte) (*tokenSet, error) {
	tokens, err := decode(text)
	if err != nil {
		return nil, errors.New(hashPattern.ReplaceAllString(err.Error(), "(hidden)"))
	}
	return tokens, nil
}

func decode(text []byte) (*tokenSet, error) {
	doc, err := parseDocument(text)
	if err != nil {
		return nil, err
	}
	var file struct {
		Tokens []tokenConfig `yaml:"tokens"`
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	switch err := decoder.Decode(&file); {
	case errors.Is(err, io.EOF):
	case err != nil:
		return nil, errors.New(strings.ReplaceAll(err.Error(), "access.", ""))
	case decoder.Decode(new(any)) != io.EOF: //nolint:errorlint // Decode returns a bare io.EOF
		return nil, errors.New("contains more than one YAML document")
	}
	tokens, err := parseEntries(file.Tokens)
	if err != nil {
		return nil, doc.withLine(err)
	}
	return tokens, nil
}

func parseEntries(entries []tokenConfig) (*tokenSet, error) {
	if len(entries) == 0 {
		return nil, errors.New("tokens: is empty; add at least one token")
	}
	tokens := &tokenSet{bySum: map[string]int{}, byName: map[string]int{}}
	for i, c := range entries {
		path := "tokens[" + strconv.Itoa(i) + "]"
		entry, err := c.build()
		if err != nil {
			return nil, fmt.Errorf("%s.%w", path, err)
		}
		if j, ok := tokens.byName[c.Name]; ok {
			return nil, fmt.Errorf("%s.name: %q duplicates tokens[%d]", path, c.Name, j)
		}
		if j, ok := tokens.bySum[string(entry.sum)]; ok {
			return nil, fmt.Errorf("%s.sha256: duplicates tokens[%d]", path, j)
		}
		tokens.byName[c.Name], tokens.bySum[string(entry.sum)] = i, i
		tokens.entries = append(tokens.entries, entry)
	}
	return tokens, nil
}

var dnsLabel = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

func (c tokenConfig) build() (tokenEntry, error) {
	if !dnsLabel.MatchString(c.Name) {
		return tokenEntry{}, fmt.Errorf("name: %q is not a DNS label: lower-case letters, digits and -, at most 63", c.Name)
	}
	sum, err := hex.DecodeString(c.SHA256)
	if err != nil || len(sum) != sha256.Size {
		return tokenEntry{}, fmt.Errorf("sha256: is not a SHA-256 of %d hexadecimal digits", 2*sha256.Size)
	}
	scope, err := c.highestScope()
	if err != nil {
		return tokenEntry{}, err
	}
	if err := cmp.Or(checkNamespaces(c.Namespaces), checkSharedSecrets(c.SharedSecrets)); err != nil {
		return tokenEntry{}, err
	}
	selector, err := parseSelector(c.Labels)
	if err != nil {
		return tokenEntry{}, err
	}
	perSecond := defaultRate * 1.0
	if c.PerSecond != nil {
		perSecond = *c.PerSecond
	}
	if math.IsNaN(perSecond) || perSecond <= 0 || perSecond > 1e6 {
		return tokenEntry{}, fmt.Errorf("requestsPerSecond: %v is out of range; use a rate above 0, up to 1000000", perSecond)
	}
	return tokenEntry{sum, &Grant{
		Name: c.Name, scope: scope, gateway: slices.Contains(c.Scopes, ScopeGateway),
		namespaces: c.Namespaces, selector: selector,
		sharedSecrets: c.SharedSecrets, allSharedSecrets: c.SharedSecrets == nil,
		limiter: rate.NewLimiter(rate.Limit(perSecond), max(1, int(burstSeconds*perSecond))), done: make(chan struct{}),
	}}, nil
}

func checkNamespaces(namespaces []string) error {
	for i, namespace := range namespaces {
		if !dnsLabel.MatchString(namespace) {
			return fmt.Errorf("namespaces[%d]: %q is not a DNS label", i, namespace)
		}
	}
	return nil
}

func parseSelector(text string) (labels.Selector, error) {
	selector, err := labels.Parse(text)
	if err == nil && strings.Contains(text, "\x00") { // Parse ignores everything after a NUL
		err = errors.New("it contains a NUL byte")
	}
	if err != nil {
		return nil, fmt.Errorf("labels: %q is not a label selector: %w", text, err)
	}
	requirements, _ := selector.Requirements()
	for _, r := range requirements {
		excludes := r.Operator() == selection.NotEquals || r.Operator() == selection.NotIn
		if excludes && strings.Join(r.ValuesUnsorted(), "") == "" {
			return nil, fmt.Errorf("labels: %q excludes only an empty %s; name the value to exclude", text, r.Key())
		}
	}
	return selector, nil
}

// highestScope returns the highest ordered scope, or "" for a token with only ScopeGateway.
func (c tokenConfig) highestScope() (highest Scope, err error) {
	known := append(Scopes(), ScopeGateway)
	if len(c.Scopes) == 0 {
		return "", fmt.Errorf("scopes: is empty; the scopes are %v", known)
	}
	for i, s := range c.Scopes {
		if !slices.Contains(known, s) {
			return "", fmt.Errorf("scopes[%d]: %q is not one of %v", i, s, known)
		}
		if slices.Index(Scopes(), s) > slices.Index(Scopes(), highest) {
			highest = s
		}
	}
	return highest, nil
}
