package codec

import (
	"cmp"
	"crypto/cipher"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/reload"
)

// peekInterval limits the reads that unknown key IDs cause.
const peekInterval = time.Second

// Options configures a Ring.
type Options struct {
	// Dir contains one file per key, named by key ID. Empty disables encryption.
	Dir string
	// Current is the ID of the encryption key. The default is the last ID in byte order.
	Current string
	// Memory, if set, lets Open ignore the files that a running process has ignored.
	Memory reload.Memory
	Logger *slog.Logger     // nil discards
	Now    func() time.Time // nil means time.Now
}

// Ring holds the keys of a directory, and follows their edits. The current key encrypts, and all keys decrypt. A Ring
// is safe for concurrent use.
type Ring struct {
	options Options
	keys    *reload.Value[keySet] // nil without a directory

	mu       sync.Mutex
	peeked   keys // of an edit that has not applied yet
	peekedAt time.Time
}

// keySet is one version of the directory.
type keySet struct {
	all     keys
	current string
}

// Open loads the keys. Without a directory the ring is empty: it encrypts nothing, and reports
// the missing key for encrypted payloads.
func Open(o Options) (_ *Ring, err error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	r := &Ring{options: o, peekedAt: o.Now()}
	if o.Dir == "" {
		return r, nil
	}
	r.keys, err = reload.Open(reload.Source[keySet]{
		Name:    "directory of encryption keys",
		Paths:   []string{o.Dir},
		Read:    func() (reload.Texts, error) { return readKeys(o.Dir) },
		Parse:   o.parse,
		Keep:    keySet.ids,
		Recover: o.readKnownKeys,
		Log:     o.Logger,
		Now:     o.Now,
	}, o.Memory)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// HasKeys reports whether encryption is enabled.
func (r *Ring) HasKeys() bool { return r.keys != nil }

// State implements reload.File for a Ring that has keys.
func (r *Ring) State() reload.State { return r.keys.State() }

// Current returns the id of the key that encrypts; "" without keys.
func (r *Ring) Current() string {
	id, _ := r.encryptionKey()
	return id
}

func (r *Ring) encryptionKey() (id string, key cipher.AEAD) {
	if !r.HasKeys() {
		return "", nil
	}
	set := r.keys.Current()
	return set.current, set.all[set.current]
}

// decryptionKey also finds a key that has only just been added, because another process may use it already.
func (r *Ring) decryptionKey(id string) cipher.AEAD {
	if !r.HasKeys() {
		return nil
	}
	if key := r.keys.Current().all[id]; key != nil {
		return key
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := r.options.Now(); now.Sub(r.peekedAt) >= peekInterval {
		r.peekedAt = now
		r.peeked, _ = parseKeys(r.options.Dir, r.keys.Peek()) // reported once the directory has settled
	}
	if key := r.peeked[id]; key != nil {
		return key
	}
	return r.keys.Current().all[id] // Peek may have applied the edit
}

func (o Options) parse(texts reload.Texts) (keySet, error) {
	found, err := parseKeys(o.Dir, texts)
	if err != nil {
		return keySet{}, err
	}
	names := slices.Sorted(maps.Keys(found))
	current := cmp.Or(o.Current, names[len(names)-1])
	if found[current] == nil {
		return keySet{}, fmt.Errorf("codec.current: %q is not a key in %s, which holds %s",
			current, o.Dir, strings.Join(names, ", "))
	}
	o.Logger.Info("payloads are encrypted", slog.String("key", current), slog.Any("keys", names))
	return keySet{all: found, current: current}, nil
}

// ids is all that is remembered of the keys. A copy beside the database would undo the encryption.
func (s keySet) ids() (ids reload.Texts) {
	for _, id := range slices.Sorted(maps.Keys(s.all)) {
		ids = append(ids, []byte(id))
	}
	return ids
}

// readKnownKeys reads only the keys of the last good version, which leaves out a file such as an editor's backup. It
// fails if one of those is unusable, because the workflows that need it could not run.
func (o Options) readKnownKeys(last reload.Record, _ reload.Texts) (_ keySet, loss string, _ error) {
	var ids []string
	for _, id := range last.Kept {
		ids = append(ids, string(id))
	}
	texts, err := readNamedKeys(o.Dir, ids)
	if err != nil {
		return keySet{}, "", err
	}
	set, err := o.parse(texts)
	return set, "", err
}
