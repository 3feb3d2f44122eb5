package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
)

const (
	keyIdentityDirectory = "gateway.identity.directory"
	keyIdentityKeys      = "gateway.identity.keys"
)

const (
	exampleUserAgent = "ShopBot/1.0 (+https://bot.example)"
	// maxUserAgentBytes is well below the length at which servers refuse a header.
	maxUserAgentBytes = 1024
)

// Identity says who the crawler is. Each field is optional.
type Identity struct {
	Agent     string   // the product token of robots.txt
	UserAgent string   // of the gateway's own requests
	Directory string   // the origin at which the keys are published
	Keys      []string // files
}

// CanSign reports whether both the directory and a key are set.
func (i Identity) CanSign() bool { return i.Directory != "" && len(i.Keys) > 0 }

// Open reads the keys.
func (i Identity) Open() (*botauth.Identity, error) {
	keys, err := ReadIdentityKeys(i.Keys)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", keyIdentityKeys, err)
	}
	return &botauth.Identity{Origin: i.Directory, Keys: keys}, nil
}

// KeysSource returns the keys for reload.Open.
func (i Identity) KeysSource() reload.Source[[]botauth.Key] {
	return reload.Source[[]botauth.Key]{
		Name:  "key for signed requests",
		Paths: i.Keys,
		Read: func() (reload.Texts, error) {
			texts, err := readKeyFiles(i.Keys)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", keyIdentityKeys, err)
			}
			return texts, nil
		},
		Parse: func(texts reload.Texts) ([]botauth.Key, error) {
			keys, err := parseKeyFiles(i.Keys, texts)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", keyIdentityKeys, err)
			}
			return keys, nil
		},
		Recover: reload.Without[[]botauth.Key]("requests are not signed"),
	}
}

// ReadIdentityKeys reads a key from each file.
func ReadIdentityKeys(paths []string) ([]botauth.Key, error) {
	texts, err := readKeyFiles(paths)
	if err != nil {
		return nil, err
	}
	return parseKeyFiles(paths, texts)
}

func readKeyFiles(paths []string) (texts reload.Texts, _ error) {
	for n, path := range paths {
		text, err := keypair.ReadPEM(path)
		if failure, ok := errors.AsType[*fs.PathError](err); ok {
			fix := `give the path of a file that "egressfleet identity create" has written, not the key itself`
			if errors.Is(err, fs.ErrPermission) {
				fix = "let this user read it"
			}
			return nil, fmt.Errorf("%s cannot be read: %w; %s", describeKeyFile(n, path), failure.Err, fix)
		}
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, nil
}

func parseKeyFiles(paths []string, texts reload.Texts) (keys []botauth.Key, _ error) {
	for n, path := range paths {
		key, err := botauth.ParseKey(texts[n])
		if err != nil {
			return nil, fmt.Errorf("%s %w", path, err)
		}
		if i := slices.IndexFunc(keys, func(k botauth.Key) bool { return k.ID == key.ID }); i >= 0 {
			return nil, fmt.Errorf("%s has the same key as %s; remove one", path, paths[i])
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// describeKeyFile names a file that may not exist. A key that was pasted in place of its file has no extension in any
// encoding, and is not quoted.
func describeKeyFile(index int, path string) string {
	if filepath.Ext(path) == "" || strings.ContainsAny(path, "\n{") {
		return fmt.Sprintf("file %d", index+1)
	}
	return path
}

func (g Gateway) validateSigning() error {
	switch {
	case !g.Sites.Signs():
		return nil
	case len(g.Identity.Keys) == 0:
		return errors.New(keySites + ": sign needs " + keyIdentityKeys + `; make a key with "egressfleet identity create"`)
	case g.Identity.Directory == "":
		return errors.New(keySites + ": sign needs " + keyIdentityDirectory +
			"; name the site that publishes your keys, such as https://bot.example")
	default:
		return nil
	}
}

func identitySettings() []setting {
	return []setting{
		{
			"gateway.identity.agent", "gateway-identity-agent", "", "the crawler's name in robots.txt, such as ShopBot; " +
				"unset follows the rules for *",
			func(c *Config, v string) error { return setAgent(&c.Gateway.Identity.Agent, v) },
		},
		{
			"gateway.identity.userAgent", "gateway-identity-user-agent", "", "User-Agent of the gateway's own requests, " +
				"such as " + exampleUserAgent + "; unset sends the agent's name",
			func(c *Config, v string) error { return setUserAgent(&c.Gateway.Identity.UserAgent, v) },
		},
		{
			keyIdentityDirectory, "gateway-identity-directory", "", "HTTPS origin that publishes the keys of signed " +
				"requests, such as https://bot.example",
			func(c *Config, v string) error { return setDirectory(&c.Gateway.Identity.Directory, v) },
		},
		{
			keyIdentityKeys, "gateway-identity-keys", "", "comma-separated PEM files with Ed25519 keys, reloaded on change; " +
				"the first signs the requests to sites with sign, and all are published",
			func(c *Config, v string) error { c.Gateway.Identity.Keys = splitPaths(v); return nil },
		},
	}
}

// CheckAgent refuses a name that robots.txt cannot address.
func CheckAgent(value string) error { return setAgent(new(string), value) }

func setAgent(agent *string, value string) error {
	if token := robots.ProductToken(value); token != value {
		return fmt.Errorf(`%q is not a product token; use only letters, "_" and "-", without a version, such as %q`,
			value, cmp.Or(token, "ShopBot"))
	}
	*agent = value
	return nil
}

func setUserAgent(userAgent *string, value string) error {
	value = strings.TrimSpace(value)
	for _, c := range value {
		if c < ' ' || c > '~' {
			return fmt.Errorf("has the character %+q; use one line of printable ASCII, such as %q", c, exampleUserAgent)
		}
	}
	if len(value) > maxUserAgentBytes {
		return fmt.Errorf("has %d characters; use at most %d", len(value), maxUserAgentBytes)
	}
	*userAgent = value
	return nil
}

func setDirectory(origin *string, value string) error {
	if value == "" {
		return nil
	}
	parsed, err := botauth.ParseOrigin(value)
	*origin = cmp.Or(parsed, value) // an invalid value must not be reported as a missing one too
	return err
}

func splitPaths(text string) (paths []string) {
	for path := range strings.SplitSeq(text, ",") {
		if path = strings.TrimSpace(path); path != "" {
			paths = append(paths, path)
		}
	}
	return paths
}
