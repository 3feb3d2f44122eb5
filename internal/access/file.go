package access

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/document"
)

// File is a tokens file that is reloaded when it changes. An edit applies once the file has not changed for a second,
// except that a new token works at once. A File is safe for concurrent use.
type File struct {
	path    string
	log     *slog.Logger
	settled *reload.Value[*tokenSet]

	// tokens is those in force: the settled ones, and any that an unfinished edit has added.
	tokens atomic.Pointer[tokenSet]

	mu     sync.Mutex  // serialises the changes of tokens
	peeked os.FileInfo // from just before the last read for an unknown token; may be nil
}

// Open loads a tokens file of up to 4 MiB. An error names the file, the line and the key, but never
// a value. A file without tokens is valid, and matches no token. Both log and now may be nil.
func Open(path string, log *slog.Logger, now func() time.Time) (*File, error) {
	return open(path, log, now, nil)
}

// Reopen is Open for egressfleet's own worker, which starts even with a file that has become unusable.
func Reopen(path string, log *slog.Logger, memory reload.Memory) (*File, reload.File, error) {
	f, err := open(path, log, nil, memory)
	return f, followedFile{f}, err
}

func open(path string, log *slog.Logger, now func() time.Time, memory reload.Memory) (_ *File, err error) {
	f := &File{path: path, log: cmp.Or(log, slog.New(slog.DiscardHandler))}
	f.settled, err = reload.Open(reload.Source[*tokenSet]{
		Name:  "tokens file",
		Paths: []string{path},
		Read: func() (reload.Texts, error) {
			text, err := limitfile.Read(path, maxFileBytes)
			if err != nil {
				return nil, fmt.Errorf(`%w; to have no tokens, write "tokens: []" to the file`, err)
			}
			return reload.Texts{text}, nil
		},
		Parse: func(texts reload.Texts) (*tokenSet, error) {
			tokens, err := parse(texts[0])
			if err != nil {
				return nil, document.In(path, err)
			}
			tokens.text = texts[0]
			return tokens, nil
		},
		Keep:    keepTokens,
		Recover: f.recoverTokens,
		Log:     f.log,
		Now:     now,
	}, memory)
	if err != nil {
		return nil, fmt.Errorf("api.tokensFile: %w", err)
	}

	f.tokens.Store(f.settled.Current())
	f.warnNoTokens()
	f.warnSharedSecrets()
	return f, nil
}

// Find returns a token's grant, or nil if the token is unknown. While the file is invalid or
// missing, the last valid tokens stay in effect, including any that the edit meant to remove.
func (f *File) Find(token string) *Grant {
	if grant := f.current().find(token).grant; grant != nil {
		return grant
	}
	return f.latest().find(token).grant
}

// Named returns the grant of the token with a name, or nil. It checks no password.
func (f *File) Named(name string) *Grant { return f.current().named(name).grant }

// Hashes returns the hexadecimal SHA-256 of each token, by the token's name.
func (f *File) Hashes() map[string]string {
	tokens := f.current()
	hashes := make(map[string]string, len(tokens.byName))
	for name, i := range tokens.byName {
		hashes[name] = hex.EncodeToString(tokens.entries[i].sum)
	}
	return hashes
}

// Look reloads the file if a reload is due. Call it periodically, so that grants are revoked
// even when no request arrives.
func (f *File) Look() { f.state() }

// Err returns why the file cannot be used as it is now, so that the previous tokens stay in effect. The error names no
// value of the file.
func (f *File) Err() error { return f.state().Err }

// followedFile is a File as a reload.File.
type followedFile struct{ file *File }

func (f followedFile) State() reload.State { return f.file.state() }

func (f *File) state() reload.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	state := f.settled.State()
	f.useSettled()
	return state
}

// current does not wait for another caller's reload, which would stall every new connection
// of a gateway.
func (f *File) current() *tokenSet {
	if f.mu.TryLock() {
		defer f.mu.Unlock()
		f.useSettled()
	}
	return f.tokens.Load()
}

// latest adds the tokens of an edit that has only just been made, so that a token works as soon as it has been written.
// It changes and revokes none, because the file may be half written. A flood of wrong tokens costs one stat each, and
// reads nothing.
func (f *File) latest() *tokenSet {
	info, err := os.Stat(f.path)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil || reload.IsSameVersion(info, f.peeked) {
		return f.tokens.Load()
	}
	f.peeked = info
	texts := f.settled.Peek()
	if texts == nil {
		f.useSettled()
		return f.tokens.Load()
	}
	if edited, err := parse(texts[0]); err == nil { // an error is reported once the file has settled
		f.tokens.Store(f.tokens.Load().withNewOf(edited))
	}
	return f.tokens.Load()
}

// useSettled puts the last good version in force, unless an edit is under way. That also revokes what latest has taken
// from an edit that was then undone, or that turned out invalid. The caller holds f.mu.
func (f *File) useSettled() {
	next := f.settled.Current()
	previous := f.tokens.Load()
	if next == previous || f.settled.Settling() {
		return
	}
	previous.carryOver(next)
	// In this order, so that a client that reconnects gets its new grant.
	f.tokens.Store(next)
	previous.revokeChanged(next)
	f.log.Info("reloaded the tokens file", slog.String("file", f.path), slog.Int("tokens", len(next.entries)))
	f.warnNoTokens()
	f.warnSharedSecrets()
}

func (f *File) warnNoTokens() {
	if len(f.tokens.Load().entries) == 0 {
		f.log.Warn(`the tokens file has no tokens, so every client is refused; add one with "egressfleet token create"`,
			slog.String("file", f.path))
	}
}
