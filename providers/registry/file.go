package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// Entry is one configured provider.
type Entry struct {
	Name  string          // DNS label; spec.provider of a Proxy
	Type  string          // matches a Factory's Type
	Block json.RawMessage // type-specific configuration; may be empty
	// Verbatim is the block as YAML if Block has lost the spelling of a value, such as a namespace
	// "no" that became false. Store it with Block. It is ignored once it no longer matches Block.
	Verbatim string `json:",omitempty"`

	// prices is the price block, or nil. It is not stored, since it does not say where instances are.
	prices *price.Table
	// maxInstances is nil without a ceiling. It is not stored either.
	maxInstances *int

	file   string         // empty unless LoadFile read the entry
	index  int            // in the file
	source document.Value // the entry in the file
}

// Keys of the providers file. Each entry may also have a block named after its type.
const (
	keyProviders = "providers"
	keyName      = "name"
	keyType      = "type"
	keyPrice     = "price"

	keyMaxInstances = "maxInstances"
)

const maxFileBytes = 1 << 20

var fileFormat = document.Format{Limit: maxFileBytes}

// LoadFile reads a providers file of up to 1 MiB. Errors never quote the values of unknown keys
// or values inside a block, which may be secret.
func LoadFile(path string) ([]Entry, error) {
	text, err := readFile(path)
	if err != nil {
		return nil, err
	}
	return parseFile(path, text)
}

func readFile(path string) ([]byte, error) {
	text, err := limitfile.Read(path, maxFileBytes)
	if err != nil {
		return nil, fmt.Errorf("providers file: %w", err)
	}
	return text, nil
}

func parseFile(path string, text []byte) ([]Entry, error) {
	list, err := parse(text)
	if err != nil {
		return nil, document.In(path, err)
	}
	entries := make([]Entry, len(list))
	for i, v := range list {
		entries[i] = Entry{file: path, index: i, source: v}
		if err := entries[i].read(); err != nil {
			return nil, document.In(path, err)
		}
	}
	if err := checkNames(entries); err != nil {
		return nil, err
	}
	return entries, nil
}

// parse returns the entries. It rejects a file without any, which has probably been truncated,
// unless the list is explicitly empty.
func parse(text []byte) ([]document.Value, error) {
	root, err := fileFormat.One(text)
	if err != nil {
		return nil, err
	}
	if root.IsList() {
		return nil, root.Errorf("the file is a list; put the line %q above it", keyProviders+":")
	}
	if _, err := root.Fields(keyProviders); err != nil {
		return nil, err
	}
	list := root.Get(keyProviders)
	if list.IsNull() {
		return nil, list.Errorf("is missing; list the providers, or write %q for none", keyProviders+": []")
	}
	return list.Items()
}

// read fills in the entry from its source.
func (e *Entry) read() (err error) {
	if _, err := e.source.Members(); err != nil {
		return err
	}

	if e.Type, err = requiredText(e.source, keyType); err != nil {
		return err
	}
	e.Type = strings.ToLower(e.Type)
	if !providerkit.IsDNSLabel(e.Type) {
		return e.source.Get(keyType).Errorf("%s is not a provider type, such as local", document.Quote(e.Type))
	}

	keys := slices.Compact([]string{keyName, keyType, e.Type, keyPrice, keyMaxInstances})
	if _, err := e.source.Fields(keys...); err != nil {
		return err
	}
	if e.Name, err = requiredText(e.source, keyName); err != nil {
		return err
	}
	if err := e.readPrices(); err != nil {
		return err
	}
	if err := e.readMaxInstances(); err != nil {
		return err
	}

	block := e.source.Get(e.Type)
	if !block.Exists() {
		return nil
	}
	if e.Block, err = block.JSON(); err != nil {
		return err
	}
	if err := checkFileNames(block); err != nil {
		return err
	}
	e.Verbatim, err = block.Verbatim()
	return err
}

// checkFileNames refuses a secret in place of a file's name, at any depth of a block. It leaves other faults to the
// block's decoder.
func checkFileNames(v document.Value) error {
	var children []document.Value
	if v.IsList() {
		children, _ = v.Items()
	}
	members, _ := v.Members()
	for _, m := range members {
		children = append(children, m.Value)
		key := strings.ToLower(m.Key)
		if key != "credentialsfile" && key != "keyfile" && key != "kubeconfig" {
			continue
		}
		name, _ := m.Text()
		if err := limitfile.CheckName(name); err != nil {
			return m.Errorf("%v", err)
		}
	}
	for _, child := range children {
		if err := checkFileNames(child); err != nil {
			return err
		}
	}
	return nil
}

// readPrices reads the price block. A provider type named "price" is older than that block and
// keeps the key for its own configuration.
func (e *Entry) readPrices() error {
	block := e.source.Get(keyPrice)
	if block.IsNull() || e.Type == keyPrice {
		return nil
	}
	table, err := price.ReadBlock(block)
	if err != nil {
		return err
	}
	e.prices = &table
	return nil
}

// readMaxInstances refuses an empty value, which would lift the ceiling unnoticed.
func (e *Entry) readMaxInstances() error {
	const fix = "give the most instances that the provider may have, such as 10, or remove the line"
	v := e.source.Get(keyMaxInstances)
	if !v.Exists() {
		return nil
	}
	if v.IsNull() {
		return v.Errorf("is empty; %s", fix)
	}
	var n int
	if err := v.Decode(&n); err != nil {
		return err
	}
	if n < 0 {
		return v.Errorf("%d is negative; %s", n, fix)
	}
	e.maxInstances = &n
	return nil
}

func requiredText(entry document.Value, key string) (string, error) {
	v := entry.Get(key)
	if v.IsNull() {
		return "", v.Errorf("is required; write an entry such as {name: lab, type: local}")
	}
	return v.Text()
}

// decodeBlock decodes the most exact form of the block that still matches Block, which a caller
// may have replaced.
func (e Entry) decodeBlock(into any) error {
	if block := e.source.Get(e.Type); e.matches(block) {
		return block.Named(e.Type).Decode(into)
	}
	block, err := fileFormat.One([]byte(e.Verbatim))
	if err != nil || !e.matches(block) {
		block, err = fileFormat.One(e.Block)
	}
	if err == nil {
		err = block.Named(e.Type).Decode(into)
	}
	return document.Each(err, func(err error) error { // these lines are not those of a file
		_, err = splitLine(err)
		return err
	})
}

func (e Entry) matches(block document.Value) bool {
	var compact bytes.Buffer
	raw, err := block.JSON()
	return block.Exists() && err == nil && json.Compact(&compact, e.Block) == nil && bytes.Equal(raw, compact.Bytes())
}

// splitLine separates an error of the reader from its line. Other errors have line 0.
func splitLine(err error) (int, error) {
	if located, ok := errors.AsType[*document.Error](err); ok && located.Line > 0 {
		return located.Line, &document.Error{Path: located.Path, Problem: located.Problem}
	}
	return 0, err
}

// buildError adds the entry's position to the errors of its factory.
func (e Entry) buildError(i int, err error) error {
	return document.Each(err, func(err error) error {
		line, err := splitLine(err)
		if line == 0 {
			line = e.source.Get(e.Type).Locate(err.Error())
		}
		return fmt.Errorf("%s: provider %q: %w", e.position(i, line), e.Name, err)
	})
}

// checkNames rejects invalid and duplicate names.
func checkNames(entries []Entry) error {
	first := map[string]int{}
	for i, e := range entries {
		if !providerkit.IsDNSLabel(e.Name) {
			return fmt.Errorf("%s: %s", e.keyPosition(i, keyName), invalidName(e.Name))
		}
		if j, duplicate := first[e.Name]; duplicate {
			return fmt.Errorf("%s: %q is also the name of %s[%d]; rename one",
				e.keyPosition(i, keyName), e.Name, keyProviders, j)
		}
		first[e.Name] = i
	}
	return nil
}

// position identifies entry i in errors.
func (e Entry) position(i, line int) string {
	if e.file == "" {
		return fmt.Sprintf("%s[%d]", keyProviders, i)
	}
	return fmt.Sprintf("%s: line %d: %s[%d]", e.file, line, keyProviders, e.index)
}

func (e Entry) keyPosition(i int, key string) string {
	return e.position(i, e.source.Get(key).Line()) + "." + key
}

func invalidName(s string) string {
	return document.Quote(s) +
		" is not a DNS label: 1 to 63 of a-z, 0-9 and -, beginning and ending with a letter or digit"
}
