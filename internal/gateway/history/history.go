package history

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

const maxWarnedSites = 3

// History is one worker's view of a crawl's history, for one run. It is safe for concurrent use.
type History struct {
	store *store

	mu       sync.Mutex
	index    *index // of which only entry.isUsed and setAside change
	sessions *sessions
	// used shares entry.isUsed with the run's other workers. It is nil if it cannot be created, as on a full disk.
	used *os.File

	warnings       []string
	warnedOf       []siteID
	isFailureTaken bool
}

// Open takes the directory of a run. What cannot be read is left out, and TakeWarnings reports what cannot be written.
func Open(dir string) *History {
	h := &History{store: newStore(dir), sessions: newSessions()}
	h.index = loadIndex(dir, h.sessions)
	if len(h.index.entries) > 0 {
		path := filepath.Join(dir, "used")
		h.used, _ = os.OpenFile(path, os.O_RDWR|os.O_CREATE, fileMode) //nolint:gosec // the run names dir
	}
	return h
}

// Close ends the saving.
func (h *History) Close() {
	h.store.close()
	h.index.close()
	_ = h.used.Close() // which a nil file allows
}

// TakeWarnings returns what the run's user should know, each warning once. It returns none if h is nil.
func (h *History) TakeWarnings() []string {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	taken := h.warnings
	h.warnings = nil
	if failure := h.store.failure.Load(); failure != nil && !h.isFailureTaken {
		h.isFailureTaken = true
		taken = append(taken, "--resume saves no more answers, and the crawl goes on: "+(*failure).Error())
	}
	return taken
}

// Take returns the saved answer to r, whose body the caller must close. It returns nil if r must be sent to the site.
func (h *History) Take(r *Request) *http.Response {
	if len(h.index.entries) == 0 {
		return nil
	}
	resp := h.take(r)

	h.mu.Lock()
	defer h.mu.Unlock()
	if r.kind == kindForm {
		h.sessions.noteForm(r, resp != nil)
	}
	if h.sessions.hasChoices[r.site] {
		h.noteSetAside(r)
	}
	return resp
}

// noteSetAside follows each request to a site whose answers are set aside. It needs the lock.
func (h *History) noteSetAside(r *Request) {
	if h.index.setAside[r.site] {
		delete(h.index.setAside, r.site)
		h.mark(&entry{site: r.site, kind: kindFreshStart})
	}

	// At the end of its answers, a crawl sends new forms as a matter of course.
	answers, _ := h.index.find(r.key)
	isRepeat := slices.ContainsFunc(answers, func(e entry) bool { return !e.isUsed })
	if !isRepeat || len(h.warnedOf) == maxWarnedSites || slices.Contains(h.warnedOf, r.site) {
		return
	}
	h.warnedOf = append(h.warnedOf, r.site)
	h.warnings = append(h.warnings, "--resume asks "+r.siteName+" again for pages that it has saved, "+
		"because they may depend on a form or a link that has changed the crawler's session")
}

// NoteUnsaved records that a request which the next run will send again has ended without a saved answer.
func (h *History) NoteUnsaved(r *Request) {
	if r.kind == kindPage && r.session != 0 {
		h.mark(&entry{key: r.key.short(), site: r.site, session: r.session, kind: kindUnsaved})
	}
}

// mark adds an entry without a record.
func (h *History) mark(e *entry) {
	if h.store.hasStopped() {
		return
	}
	if err := h.store.add(e, nil, nil); err != nil {
		h.store.stop(err)
	}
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
	if !r.isComparable() || h.sessions.hasChoices[r.site] {
		return entry{}, 0, false
	}
	answers, first := h.index.find(r.key)
	// With several answers, nothing but the cookies would tell which is for r.
	mayCookiesDiffer := len(answers) == 1 && !h.sessions.hasManySessions[r.site]
	for i := range answers {
		e := &answers[i]
		mayFit := e.session == r.session || mayCookiesDiffer
		if !mayFit || e.isUsed {
			continue
		}
		if e.kind == kindForm && !h.sessions.takeInOrder(r, e) {
			break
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
	h.mu.Lock()
	defer h.mu.Unlock()
	changes := h.sessions.changes
	isAlike := slices.Equal(changes.lasting(r.site, r.cookies), changes.lasting(r.site, saved))
	if isAlike && len(r.cookies) < len(saved) {
		h.sessions.hasExpired[r.site] = true
	}
	return isAlike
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
