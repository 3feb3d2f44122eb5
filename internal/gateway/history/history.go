package history

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
)

// History is one worker's view of a crawl's history, for one run. It is safe for concurrent use.
type History struct {
	store          *store
	isFailureTaken atomic.Bool

	mu       sync.Mutex
	index    *index // of which only entry.isUsed changes
	sessions *sessions
	// used shares entry.isUsed with the run's other workers. It is nil if it cannot be created, as on a full disk.
	used *os.File
}

// Open takes the directory of a run. What cannot be read is left out, and TakeFailure reports what cannot be written.
func Open(dir string) *History {
	h := &History{store: newStore(dir), sessions: newSessions()}
	h.index = loadIndex(dir, h.sessions)
	if len(h.index.entries) > 0 {
		h.used, _ = os.OpenFile(filepath.Join(dir, "used"), os.O_RDWR|os.O_CREATE, fileMode) //nolint:gosec // as above
	}
	return h
}

// Close ends the saving.
func (h *History) Close() {
	h.store.close()
	h.index.close()
	_ = h.used.Close() // which a nil file allows
}

// TakeFailure returns why no more answers are saved, but only once. It returns nil if h is.
func (h *History) TakeFailure() error {
	if h == nil || !h.store.hasStopped() || h.isFailureTaken.Swap(true) {
		return nil
	}
	return *h.store.failure.Load()
}

// Take returns the saved answer to r, whose body the caller must close. It returns nil if r must be sent to the site.
func (h *History) Take(r *Request) *http.Response {
	if len(h.index.entries) == 0 {
		return nil
	}
	resp := h.take(r)
	if r.kind == kindForm {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.sessions.noteForm(r, resp != nil)
	}
	return resp
}

func (h *History) take(r *Request) *http.Response {
	e, position, isFound := h.claim(r)
	if !isFound {
		return nil
	}
	// If the answer is of no use, the next one would be out of order. So the site is asked.
	saved, err := openAnswer(h.index.sources[e.source], &e, r)
	if err != nil {
		return nil
	}
	hasSameCookies := h.areAlike(r, saved.cookies)
	if hasSameCookies && r.canUse(saved) {
		return saved.Response
	}
	_ = saved.Body.Close()
	if !hasSameCookies {
		h.giveBack(position) // for the request of another session
	}
	return nil
}

// claim marks the oldest answer that r may get as used.
func (h *History) claim(r *Request) (_ entry, position int, isFound bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	dependsOnChoice := r.session != 0 && h.sessions.hasChoices[r.site]
	if !r.isComparable() || dependsOnChoice {
		return entry{}, 0, false
	}
	answers, first := h.index.find(r.key)
	// With several answers, nothing but the cookies would tell which is for r.
	mayCookiesDiffer := len(answers) == 1 && !h.sessions.needsEqualCookies(r.site)
	for i := range answers {
		e := &answers[i]
		mayFit := e.session == r.session || mayCookiesDiffer
		if !mayFit || e.isUsed {
			continue
		}
		wasUsed := h.isUsedByOtherWorker(first + i)
		h.setUsed(first+i, true)
		if !wasUsed {
			return *e, first + i, true
		}
	}
	return entry{}, 0, false
}

// areAlike compares the cookies of r with those of the request whose answer it has claimed.
func (h *History) areAlike(r *Request, saved cookies) bool {
	if slices.Equal(r.cookies, saved) {
		return true
	}
	changes := h.sessions.changes // which only Open writes
	return slices.Equal(changes.lasting(r.site, r.cookies), changes.lasting(r.site, saved))
}

func (h *History) giveBack(position int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setUsed(position, false)
}

func (h *History) isUsedByOtherWorker(position int) bool {
	var mark [1]byte
	_, _ = h.used.ReadAt(mark[:], int64(position)) // the file ends with the last mark
	return mark[0] != 0
}

// setUsed needs the lock.
func (h *History) setUsed(position int, isUsed bool) {
	h.index.entries[position].isUsed = isUsed
	var mark [1]byte
	if isUsed {
		mark[0] = 1
	}
	_, _ = h.used.WriteAt(mark[:], int64(position)) // only a worker's successor would miss it
}
