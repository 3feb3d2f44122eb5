package reload

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// Interval is the time between two reads of a file that is in use.
	Interval = 500 * time.Millisecond
	// Quiet is how long a file must stay the same before an edit applies.
	Quiet = time.Second
)

// LacksDescriptors reports whether err comes from a process or a system that can open no more files. Such an error says
// nothing about the file that was to be read, so a Value leaves its State as it is, and tries again.
func LacksDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// Texts is the content of files that belong together, such as a certificate and its key.
type Texts [][]byte

// Equal reports whether t and other have the same content.
func (t Texts) Equal(other Texts) bool { return slices.EqualFunc(t, other, bytes.Equal) }

// Source describes the files of a Value. The calls of its functions do not overlap. Their errors reach the log and
// the user, so they must quote no secret.
type Source[T any] struct {
	// Name completes "the edited …", as "tokens file" does. It is also the key in a stored Memory.
	Name string
	// Paths are the files, or their directory.
	Paths []string
	Read  func() (Texts, error)
	// Parse has the last word: its result is in force if and only if it returns no error.
	Parse func(Texts) (T, error)
	// Retry parses invalid content again at each read. It is for content that the time or another file can make valid.
	Retry bool

	// Keep, if set, returns what Recover will need in the next process.
	Keep func(T) Texts
	// Recover, if set, returns the value to start with if the files have worked before, and are now unusable. current
	// is nil if they cannot be read. loss becomes State.Loss.
	Recover func(last Record, current Texts) (_ T, loss string, _ error)

	Log *slog.Logger     // may be nil
	Now func() time.Time // may be nil
}

// Without returns a Source.Recover that starts with the zero value.
func Without[T any](loss string) func(Record, Texts) (T, string, error) {
	return func(Record, Texts) (zero T, _ string, _ error) { return zero, loss, nil }
}

// File is a Value of any type, or something else that follows a file.
type File interface{ State() State }

// State is what has become of the edits of a file.
type State struct {
	Name string
	// Err is why the file cannot be used as it is now, and Since is when it became unusable.
	Err   error
	Since time.Time
	// Loss says what does not work meanwhile, as in "requests are not signed". It is empty if the whole of the last
	// good version is in force.
	Loss   string
	Record Record
}

// Message describes a State that has an error, without the error.
func (s State) Message() string {
	if s.Loss != "" {
		return "cannot load the " + s.Name + ", so " + s.Loss
	}
	return "cannot reload the " + s.Name + "; keeping the previous one"
}

// Value is the last good version of some files. It has no goroutine: a call reads the files if that is due. It is safe
// for concurrent use.
type Value[T any] struct {
	source  Source[T]
	current atomic.Pointer[T]
	// settling is set while the latest read differs from the last one that was judged.
	settling atomic.Bool

	mu        sync.Mutex
	seen      reading // the latest
	readAt    time.Time
	changedAt time.Time // when the files became what seen is
	judged    reading   // state is about this one
	state     State
}

// reading is the result of Source.Read.
type reading struct {
	texts Texts
	err   error
}

func (r reading) equal(other reading) bool {
	if r.err != nil && other.err != nil {
		return r.err.Error() == other.err.Error()
	}
	return r.err == nil && other.err == nil && r.texts.Equal(other.texts)
}

// Open loads the files as they are. If they are unusable, it fails, unless memory shows that they have worked before.
func Open[T any](source Source[T], memory Memory) (*Value[T], error) {
	first := source.read()
	value, err := source.parse(first)
	loss := ""
	if err != nil {
		last, hasWorked := memory.Find(source.Name, source.Paths...)
		if !hasWorked || source.Recover == nil {
			return nil, err
		}
		var recoverErr error
		value, loss, recoverErr = source.Recover(last, first.texts)
		if recoverErr != nil {
			return nil, err // about the file that the user can correct
		}
	}
	v := newValue(source, first, value)
	v.readAt = v.source.Now()
	if err != nil {
		v.state.Loss = loss
		v.reject(err)
	}
	return v, nil
}

// Resume returns a Value for one that is already in force, and that came from texts. Its first use reads the files.
func Resume[T any](source Source[T], texts Texts, value T) *Value[T] {
	return newValue(source, reading{texts: texts}, value)
}

// AssumeComplete declares that texts are not half written. If the first read finds them in the files, it uses or
// rejects them without waiting for Quiet. Call AssumeComplete before any other method.
func (v *Value[T]) AssumeComplete(texts Texts) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.seen = reading{texts: texts}
}

func newValue[T any](source Source[T], first reading, value T) *Value[T] {
	source.Log = cmp.Or(source.Log, slog.New(slog.DiscardHandler))
	if source.Now == nil {
		source.Now = time.Now
	}
	v := &Value[T]{source: source, seen: first, judged: first}
	v.accept(value)
	return v
}

// Current returns the value in force. It does not wait for another caller's read, which would stall every new
// connection of a gateway.
func (v *Value[T]) Current() T {
	if v.mu.TryLock() {
		defer v.mu.Unlock()
		v.readIfDue()
	}
	return *v.current.Load()
}

// State implements File.
func (v *Value[T]) State() State {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.readIfDue()
	return v.state
}

// Err returns why the files cannot be used as they are now.
func (v *Value[T]) Err() error { return v.State().Err }

// Settling reports whether an edit has been seen that is still waiting for Quiet.
func (v *Value[T]) Settling() bool { return v.settling.Load() }

// Peek reads the files at once, and returns their content if it is still waiting for Quiet, or else nil. It may be half
// written, so a caller may take from it what is new, but must draw no conclusion from what it lacks.
func (v *Value[T]) Peek() Texts {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.read()
	if !v.Settling() {
		return nil
	}
	return v.seen.texts
}

func (v *Value[T]) readIfDue() {
	now := v.source.Now()
	hasSettled := v.Settling() && now.Sub(v.changedAt) >= Quiet
	if hasSettled || now.Sub(v.readAt) >= Interval {
		v.read()
	}
}

func (v *Value[T]) read() {
	// The clock comes first. If the process stalled after the read, a later time would count the stall as quiet.
	now := v.source.Now()
	latest := v.source.read()
	if LacksDescriptors(latest.err) {
		v.readAt = now
		return
	}
	if !latest.equal(v.seen) {
		v.seen = latest
		v.changedAt = changeTime(v.source.Paths, v.readAt, v.source.Now())
	}
	isFirst := v.readAt.IsZero()
	v.readAt = now

	isNew := !v.seen.equal(v.judged)
	// A file that the first read cannot open has no time to go by, and reporting that changes nothing.
	wasNeverRead := isFirst && latest.err != nil
	if isNew && !wasNeverRead && now.Sub(v.changedAt) < Quiet {
		v.settling.Store(true)
		return
	}
	defer v.settling.Store(false)
	retries := v.source.Retry && v.state.Err != nil
	if !isNew && !retries {
		return
	}
	value, err := v.source.parse(v.seen)
	if LacksDescriptors(err) { // for a file that this one names
		return
	}
	v.judged = v.seen
	if err != nil {
		v.reject(err)
		return
	}
	v.accept(value)
}

func (v *Value[T]) accept(value T) {
	v.current.Store(&value)
	v.state = State{Name: v.source.Name, Record: Record{Paths: v.source.Paths}}
	if v.source.Keep != nil {
		v.state.Record.Kept = v.source.Keep(value)
	}
}

// reject logs err unless the files have just failed in the same way.
func (v *Value[T]) reject(err error) {
	previous := v.state.Err
	v.state.Err = err
	v.state.Record.Missing = errors.Is(v.judged.err, fs.ErrNotExist)
	if previous == nil {
		v.state.Since = v.source.Now()
	}
	if previous == nil || previous.Error() != err.Error() {
		v.source.Log.Error(v.state.Message(), slog.String("error", err.Error()))
	}
}

func (s Source[T]) read() reading {
	texts, err := s.Read()
	if err != nil {
		return reading{err: err}
	}
	return reading{texts: texts}
}

func (s Source[T]) parse(r reading) (zero T, _ error) {
	if r.err != nil {
		return zero, r.err
	}
	return s.Parse(r.texts)
}
