package access

import (
	"log/slog"
	"regexp"
	"slices"
)

// sharedSecret matches NAME/KEY. A name alone would allow too much: the key admin-password
// of squid has the same environment variable as the key password of squid-admin.
var sharedSecret = regexp.MustCompile(`^[\w-][\w.-]*/[\w-][\w.-]*$`)

// MayUseSharedSecret reports whether a spec written with the grant may refer to a key of
// a shared secret.
func (g *Grant) MayUseSharedSecret(name, key string) bool {
	return g.allSharedSecrets || slices.Contains(g.sharedSecrets, name+"/"+key)
}

func (f *File) warnSharedSecrets() {
	for _, entry := range f.tokens.Load().entries {
		if g := entry.grant; g.May(ScopeWrite) && g.Restricted() && g.allSharedSecrets {
			f.log.Warn("a restricted write token can read every shared secret; "+
				"set its sharedSecrets to the NAME/KEY pairs it needs, or to []",
				slog.String("file", f.path), slog.String("name", g.Name))
		}
	}
}
