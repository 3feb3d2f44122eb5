package auth

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

// maxLogoutsPerToken bounds the memory of Logouts. To forget a logout would revive its session, so one more logout
// ends all the sessions that the token has at that moment instead. Other tokens are not affected.
const maxLogoutsPerToken = 1000

// Logouts remembers the sessions that have been ended, until they would have expired. The cookie holds the whole
// session, so without this list a copy of it would go on working. It is safe for concurrent use.
type Logouts struct {
	file  string // "" if the list lasts only as long as the process
	clock fleetview.Clock
	log   *slog.Logger

	mu       sync.Mutex
	byToken  map[string]*tokenLogouts // by the token's name
	loaded   os.FileInfo              // of file, from just before it was last read; may be nil
	watchers map[*watcher]struct{}
}

// tokenLogouts are the ended sessions of one token. The file holds them as JSON.
type tokenLogouts struct {
	// Sessions has the expiry of each, by its ID.
	Sessions map[string]time.Time `json:"sessions"`
	// AllUntil ends every session that expires no later than this.
	AllUntil time.Time `json:"allUntil,omitzero"`
}

// watcher is a request that is still open.
type watcher struct {
	session session
	end     func()
}

// NewLogouts returns a list that is kept in file, unless that is "".
func NewLogouts(file string, clock fleetview.Clock, log *slog.Logger) *Logouts {
	return &Logouts{
		file:     file,
		clock:    clock,
		log:      log,
		byToken:  map[string]*tokenLogouts{},
		watchers: map[*watcher]struct{}{},
	}
}

// has reports whether s has been ended.
func (l *Logouts) has(s session) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.load()
	return l.covers(s)
}

// add ends s, and the requests that are open with it.
func (l *Logouts) add(s session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.load()
	l.prune()

	ended := l.of(s.grant.Name)
	if len(ended.Sessions) >= maxLogoutsPerToken {
		ended.AllUntil = l.clock.Now().Add(sessionTTL)
		clear(ended.Sessions)
	}
	ended.Sessions[s.ID] = s.Until
	l.tellWatchers()

	if err := l.save(); err != nil {
		l.log.Error("cannot save a logout, so a copy of its cookie would work again after a restart",
			slog.String("error", err.Error()))
	}
}

// watch calls end once s has been ended, which may be at once. end must not block. The caller must call stop.
func (l *Logouts) watch(s session, end func()) (stop func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.covers(s) {
		end()
	}
	w := &watcher{session: s, end: end}
	l.watchers[w] = struct{}{}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.watchers, w)
	}
}

// The caller of each of the remaining methods holds l.mu.

func (l *Logouts) covers(s session) bool {
	ended, ok := l.byToken[s.grant.Name]
	if !ok {
		return false
	}
	_, isListed := ended.Sessions[s.ID]
	return isListed || !s.Until.After(ended.AllUntil)
}

func (l *Logouts) of(token string) *tokenLogouts {
	if l.byToken[token] == nil {
		l.byToken[token] = &tokenLogouts{Sessions: map[string]time.Time{}}
	}
	return l.byToken[token]
}

func (l *Logouts) tellWatchers() {
	for w := range l.watchers {
		if l.covers(w.session) {
			w.end()
		}
	}
}

// prune forgets the sessions that have expired.
func (l *Logouts) prune() {
	now := l.clock.Now()
	for token, ended := range l.byToken {
		maps.DeleteFunc(ended.Sessions, func(_ string, until time.Time) bool { return !until.After(now) })
		if len(ended.Sessions) == 0 && !ended.AllUntil.After(now) {
			delete(l.byToken, token)
		}
	}
}

// load adds what the file has, if that has changed. To read it once would not be enough: during "egressfleet restart",
// the previous worker still serves for a while after this one has started.
func (l *Logouts) load() {
	if l.file == "" {
		return
	}
	info, err := os.Stat(l.file)
	if err != nil || reload.IsSameVersion(info, l.loaded) {
		return
	}
	text, err := os.ReadFile(l.file)
	if err != nil { // the next request tries again
		l.log.Error("cannot read the earlier logouts, so copies of their cookies work", slog.String("error", err.Error()))
		return
	}
	l.loaded = info

	var stored map[string]tokenLogouts
	if err := json.Unmarshal(text, &stored); err != nil {
		l.log.Error("the file of the earlier logouts is damaged, so copies of their cookies work; "+
			"to end those sessions, replace their tokens", slog.String("file", l.file), slog.String("error", err.Error()))
		return
	}
	for token, theirs := range stored {
		ours := l.of(token)
		maps.Copy(ours.Sessions, theirs.Sessions)
		if theirs.AllUntil.After(ours.AllUntil) {
			ours.AllUntil = theirs.AllUntil
		}
	}
	l.tellWatchers()
}

func (l *Logouts) save() error {
	if l.file == "" {
		return nil
	}
	text, err := json.Marshal(l.byToken)
	if err != nil {
		return err
	}
	dir := filepath.Dir(l.file)
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := atomicfile.Write(l.file, text, 0o600); err != nil {
		return err
	}
	_ = atomicfile.SyncDir(dir) // not every file system can
	return nil
}
