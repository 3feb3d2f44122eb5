package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"

	yamlv3 "go.yaml.in/yaml/v3"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// Entry is one configured provider.
type Entry struct {
	Name  string          // DNS label; spec.provider of a Proxy
	Type  string          // matches a Factory's Type
	Block json.RawMessage // type-specific configuration; may be empty

	source string // file and index, for errors
}

// Keys of the providers file. Each entry may also have a block named after its type.
const (
	keyProviders = "providers"
	keyName      = "name"
	keyType      = "type"
)

// LoadFile reads a providers file. Errors never quote the values of unknown keys or values
// inside a block, which may be secret.
func LoadFile(path string) ([]Entry, error) {
	text, err := os.ReadFile(path) //nolint:gosec // the path comes from the configuration
	if err != nil {
		return nil, fmt.Errorf("providers file: %w", err)
	}
	list, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	entries := make([]Entry, 0, len(list))
	for i, raw := range list {
		entry, err := newEntry(raw)
		if err != nil {
			return nil, fmt.Errorf("%s: %s[%d]%w", path, keyProviders, i, err)
		}
		entry.source = fmt.Sprintf("%s: %s[%d]", path, keyProviders, i)
		entries = append(entries, entry)
	}
	if err := checkNames(entries); err != nil {
		return nil, err
	}
	return entries, nil
}

// parse returns the raw entries. It rejects a file without the providers key, which has probably
// been truncated.
func parse(text []byte) ([]json.RawMessage, error) {
	asJSON, err := yaml.YAMLToJSONStrict(text)
	if err != nil {
		return nil, yamlError(err)
	}
	if err := checkSingleDocument(text); err != nil {
		return nil, err
	}
	var top map[string]json.RawMessage
	if err := json.Unmarshal(asJSON, &top); err != nil {
		return nil, errors.New("is not a mapping with the key " + keyProviders)
	}
	for _, key := range slices.Sorted(maps.Keys(top)) {
		if key != keyProviders {
			return nil, fmt.Errorf("unknown key %q, want %s", key, keyProviders)
		}
	}
	var list []json.RawMessage
	if err := json.Unmarshal(top[keyProviders], &list); err != nil || list == nil {
		return nil, fmt.Errorf("%s: is missing or not a list", keyProviders)
	}
	return list, nil
}

// checkSingleDocument rejects a second document, which the parser would silently ignore.
func checkSingleDocument(text []byte) error {
	decoder := yamlv3.NewDecoder(bytes.NewReader(text))
	var document yamlv3.Node
	for i := 0; ; i++ {
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return yamlError(err)
		case i > 0:
			return fmt.Errorf("line %d: a second YAML document, want one", document.Line)
		}
	}
}

// newEntry decodes one entry. Its errors are suffixes for "providers[i]".
func newEntry(raw json.RawMessage) (Entry, error) {
	var keys map[string]json.RawMessage
	if err := json.Unmarshal(raw, &keys); err != nil || keys == nil {
		return Entry{}, errors.New(": is not a mapping")
	}
	var entry Entry
	for _, field := range []struct {
		key  string
		dest *string
	}{{keyName, &entry.Name}, {keyType, &entry.Type}} {
		if err := json.Unmarshal(keys[field.key], field.dest); err != nil {
			return Entry{}, fmt.Errorf(".%s: %q is missing or not a string", field.key, keys[field.key])
		}
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if key != keyName && key != keyType && key != entry.Type {
			return Entry{}, fmt.Errorf(": unknown key %q in %q, want %s, %s and a block named like the type, %q",
				key, entry.Name, keyName, keyType, entry.Type)
		}
	}
	entry.Block = keys[entry.Type]
	return entry, nil
}

// checkNames rejects invalid and duplicate names.
func checkNames(entries []Entry) error {
	first := map[string]string{}
	for i, e := range entries {
		if !providerkit.IsDNSLabel(e.Name) {
			return fmt.Errorf("%s.%s: %s", e.position(i), keyName, invalidName(e.Name))
		}
		if other, duplicate := first[e.Name]; duplicate {
			return fmt.Errorf("%s.%s: %q is also the name of %s", e.position(i), keyName, e.Name, other)
		}
		first[e.Name] = e.position(i)
	}
	return nil
}

// position identifies the entry in errors.
func (e Entry) position(i int) string {
	if e.source != "" {
		return e.source
	}
	return fmt.Sprintf("%s[%d]", keyProviders, i)
}

func invalidName(s string) string {
	return fmt.Sprintf("%q is not a DNS label: 1 to 63 of a-z, 0-9 and -, beginning and ending with a letter or digit", s)
}

var (
	yamlLine = regexp.MustCompile(`line \d+`)
	yamlKey  = regexp.MustCompile(`key "[^"]*" already set in map`)
)

// yamlError keeps only the line number and any duplicate key from a parser error. The rest could
// quote a secret.
func yamlError(err error) error {
	text := "is not YAML"
	for _, part := range []*regexp.Regexp{yamlLine, yamlKey} {
		if found := part.FindString(err.Error()); found != "" {
			text += ": " + found
		}
	}
	return errors.New(text)
}
