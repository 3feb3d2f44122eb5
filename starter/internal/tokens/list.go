package tokens

import (
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/document"
)

// stored is an entry with its hash. The hash never leaves this package: together with a session
// cookie, it reveals the token.
type stored struct {
	Entry
	hash string
}

// List returns the entries of a valid tokens file, in order.
func List(path string) ([]Entry, error) {
	_, all, err := load(path)
	entries := make([]Entry, len(all))
	for i, s := range all {
		entries[i] = s.Entry
	}
	return entries, err
}

// load returns the text and the entries of a file that package access accepts.
func load(path string) (text []byte, all []stored, err error) {
	grants, err := access.Open(path, nil, nil)
	if err != nil {
		return nil, nil, err
	}
	if text, err = limitfile.Read(path, maxFileBytes); err != nil {
		return nil, nil, err
	}
	root, err := document.Format{Limit: maxFileBytes, Strict: true}.One(text)
	if err != nil || root.Get("tokens").IsEmpty() {
		return text, nil, err
	}
	items, err := root.Get("tokens").Items()
	if err != nil {
		return nil, nil, err
	}
	for _, v := range items {
		s, err := decodeEntry(v)
		if err != nil {
			return nil, nil, err
		}
		if g := grants.Named(s.Name); g != nil { // nil only if the file changed between the two reads
			s.Labels = g.Labels()
		}
		all = append(all, s)
	}
	return text, all, nil
}

// decodeEntry leaves out the labels, which have several spellings.
func decodeEntry(v document.Value) (stored, error) {
	var e struct {
		Name              string         `json:"name"`
		SHA256            string         `json:"sha256"`
		Scopes            []access.Scope `json:"scopes" document:"lower"`
		Namespaces        []string       `json:"namespaces"`
		Labels            document.Value `json:"labels"`
		Sites             []string       `json:"sites"`
		SharedSecrets     []string       `json:"sharedSecrets"`
		RequestsPerSecond float64        `json:"requestsPerSecond"`
	}
	err := v.Decode(&e)
	entry := Entry{
		Name: e.Name, Scopes: e.Scopes, Namespaces: e.Namespaces, Sites: e.Sites, SharedSecrets: e.SharedSecrets,
		RequestsPerSecond: e.RequestsPerSecond,
	}
	return stored{entry, e.SHA256}, err
}
