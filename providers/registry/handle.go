package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
)

// handle is a reference-counted provider with the inputs it was built from. The current Set and
// each in-flight call hold a reference.
type handle struct {
	entry       Entry
	provider    providers.Provider // inner with its decorators
	inner       providers.Provider
	credentials digests         // taken before construction
	ledger      *ceiling.Ledger // nil without maxInstances
	builtAt     time.Time
	refs        atomic.Int64
}

// upToDate reports whether the provider was built from this entry and these credentials.
func (h *handle) upToDate(entry Entry, current digests) bool {
	return h != nil && h.entry.same(entry) && maps.Equal(h.credentials, current)
}

// same compares entries, ignoring their position in the file.
func (e Entry) same(other Entry) bool {
	return e.Name == other.Name && e.hasSameBlock(other) && reflect.DeepEqual(e.prices, other.prices) &&
		reflect.DeepEqual(e.maxInstances, other.maxInstances)
}

// configuration returns the block, treating null as empty.
func (e Entry) configuration() []byte {
	if bytes.Equal(e.Block, []byte("null")) {
		return nil
	}
	return e.Block
}

// files returns the provider's credential files. h may be nil.
func (h *handle) files() fileList {
	if h == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(h.credentials))
}

// acquire adds a reference. It returns false if the provider is already closed.
func (h *handle) acquire() bool {
	for {
		refs := h.refs.Load()
		if refs == 0 {
			return false
		}
		if h.refs.CompareAndSwap(refs, refs+1) {
			return true
		}
	}
}

// release drops a reference, and closes the provider if it was the last.
func (h *handle) release() error {
	if h.refs.Add(-1) > 0 {
		return nil
	}
	if err := providers.Close(h.inner); err != nil {
		return fmt.Errorf("close provider %q: %w", h.entry.Name, err)
	}
	return nil
}

// maxBuildAttempts bounds the loop in construct.
const maxBuildAttempts = 3

// construct builds the provider for entry. It hashes the credential files first, so that a
// change during construction triggers another reload. Only a built provider can list its files,
// so a provider with new files is built twice.
func construct(ctx context.Context, f Factory, env Env, entry Entry, prev *handle) (*handle, error) {
	paths := prev.files()
	for range maxBuildAttempts {
		before := paths.digests()
		p, err := buildWith(ctx, f, env, entry)
		if err != nil {
			return nil, err
		}
		hashed := paths
		if paths = credentialFiles(p); slices.Equal(paths, hashed) {
			h := &handle{entry: entry, provider: p, inner: p, credentials: before, builtAt: time.Now()}
			h.refs.Store(1)
			return h.releaseOnError(checkCredentialsRemain(prev, before))
		}
		if err := providers.Close(p); err != nil {
			return nil, fmt.Errorf("close: %w", err)
		}
	}
	return nil, errors.New("CredentialFiles returns different paths on every build")
}

func (h *handle) releaseOnError(err error) (*handle, error) {
	if err != nil {
		return nil, errors.Join(err, h.release())
	}
	return h, nil
}

// checkCredentialsRemain fails if a file that prev could read has disappeared, so that prev
// stays in use.
func checkCredentialsRemain(prev *handle, current digests) error {
	for _, path := range prev.files() {
		if digest, listed := current[path]; listed && digest == absent && prev.credentials[path] != absent {
			return fmt.Errorf("credential file %q is gone or cannot be read", path)
		}
	}
	return nil
}
