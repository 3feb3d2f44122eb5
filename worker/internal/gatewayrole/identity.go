package gatewayrole

import (
	"crypto/sha256"
	"log/slog"
	"slices"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
)

// identityKeys is what has been loaded for gateway.identity.keys.
type identityKeys struct {
	paths   []string
	keys    []botauth.Key
	digest  string // of the files as they were read last
	failure string // of that read
}

// keysDigest changes when the content of a key's file does, or when it becomes unreadable.
func keysDigest(identity config.Identity) string {
	hash := sha256.New()
	for _, path := range identity.Keys {
		text, err := limitfile.Read(path, limitfile.MaxPEM)
		if err == nil {
			hash.Write(text)
		}
		hash.Write([]byte{0})
	}
	return string(hash.Sum(nil))
}

// reload returns the keys that identity names. If files that have been read before are now missing or damaged, their
// keys stay in force. That must neither stop the signatures nor hold up other edits, such as a deny.
func (k identityKeys) reload(identity config.Identity) (identityKeys, error) {
	k.digest = keysDigest(identity) // first, so that the next poll notices an edit during Open
	opened, err := identity.Open()
	switch {
	case err == nil:
		return identityKeys{paths: identity.Keys, keys: opened.Keys, digest: k.digest}, nil
	case slices.Equal(identity.Keys, k.paths):
		k.failure = err.Error()
		return k, nil
	default:
		return k, err
	}
}

// useKeys returns the identity for the gateway, or nil if no rule signs.
func (p *liveSettings) useKeys(keys identityKeys, cfg config.Gateway) *botauth.Identity {
	if keys.failure != "" && keys.failure != p.identityKeys.failure {
		p.log.Error("cannot read a key again, so the previous keys stay in force", slog.String("error", keys.failure))
	}
	p.identityKeys = keys
	if !cfg.Sites.Signs() {
		return nil
	}
	return &botauth.Identity{Origin: cfg.Identity.Directory, Keys: keys.keys}
}
