package builtin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
)

// maxBlockBytes allows for a block that has grown by its conversion to JSON.
const maxBlockBytes = 64 << 20

// decoding returns a providertype.Type.Inspect that decodes the block for inspect.
func decoding[Config any](
	inspect func(*Config, *location),
) func(registry.Entry, string) (providertype.Settings, error) {
	return func(e registry.Entry, workDir string) (providertype.Settings, error) {
		block, err := document.Format{Limit: maxBlockBytes}.One([]byte(cmp.Or(e.Verbatim, string(e.Block))))
		if err != nil {
			return providertype.Settings{}, err
		}
		cfg := new(Config)
		if err := block.Named(e.Type).Decode(cfg); err != nil {
			return providertype.Settings{}, err
		}
		l := location{provider: e.Name, workDir: workDir, text: e.Type}
		before, _ := json.Marshal(cfg) // cfg was decoded, so it can be encoded
		inspect(cfg, &l)
		after, _ := json.Marshal(cfg)
		if !bytes.Equal(before, after) {
			e.Block = after
			e.Verbatim = ""
		}
		return providertype.Settings{Location: l.text, WithoutSecrets: e}, nil
	}
}

// location builds a text such as "aws regions=a,b profile=crawl".
type location struct {
	provider string // the entry's name
	workDir  string
	text     string
}

func (l *location) add(key string, values ...string) {
	distinct := slices.Compact(slices.Sorted(slices.Values(values)))
	if text := strings.Join(distinct, ","); text != "" {
		l.text += " " + key + "=" + text
	}
}

func (l *location) addPath(key, path string) {
	if path != "" && !filepath.IsAbs(path) {
		path = filepath.Join(l.workDir, path)
	}
	l.add(key, path)
}

// bareURL returns a URL without user info, query and fragment.
func bareURL(text string) string {
	if !strings.ContainsAny(text, "@?#") {
		return text
	}
	u, err := url.Parse(text)
	if err != nil {
		return "invalid"
	}
	userInPath := strings.Contains(u.Path, "@") && u.Host == ""
	if u.Opaque != "" || userInPath {
		return "invalid"
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}
