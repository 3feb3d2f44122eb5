package registry

import (
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"os"
	"slices"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/providers"
)

type fileList []string

// digests maps file paths to content hashes.
type digests map[string]string

// absent is the digest of a missing or unreadable file.
const absent = ""

// credentialFiles returns the provider's credential files, sorted.
func credentialFiles(p providers.Provider) fileList {
	credentialed, ok := providers.As[providers.Credentialed](p)
	if !ok {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(credentialed.CredentialFiles())))
}

func (f fileList) digests() digests {
	d := digests{}
	for _, path := range f {
		d[path] = digestOf(path)
	}
	return d
}

// maxDigestBytes is above the limit of every provider's credential files.
const maxDigestBytes = 16 << 20

// digestOf hashes a file. It skips special files, because opening one could block.
func digestOf(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return absent
	}
	content, err := limitfile.Read(path, maxDigestBytes)
	if err != nil {
		return absent
	}
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// warnMissingCredentials logs unreadable credential files. The provider stays in service, since
// a Secret may be mounted later.
func (l *Live) warnMissingCredentials(names []string) {
	for _, name := range names {
		h := l.current.Load().handles[name]
		for _, path := range h.files() {
			if h.credentials[path] == absent {
				l.opts.Logger.Warn("credential file is missing or unreadable",
					slog.String("provider", name), slog.String("file", path))
			}
		}
	}
}
