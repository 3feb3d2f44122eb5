package statestore

// Stage is the occasion on which a Part is saved.
type Stage int

// The stages, in the order in which a process passes them.
const (
	Periodic Stage = iota
	// Last is the final save of the whole state. Counters must start again at 0.
	Last
	// Late saves are added to a successor's state. They need only what has changed, and counters must start again at 0.
	Late
)

// Part is one kind of state.
type Part struct {
	name     string
	encode   func(Stage) ([]byte, error)
	restore  func(path string) error
	revision func() uint64 // nil unless WithRevision has set it

	keeper Keeper // if it is set, the other fields are not
}

// NewPart returns a Part that is stored as JSON. restore adds to the current state, unless it finds the value invalid.
func NewPart[T any](name string, save func(Stage) T, restore func(T) (valid bool)) Part {
	return Part{
		name:   name,
		encode: func(stage Stage) ([]byte, error) { return Encode(save(stage)) },
		restore: func(path string) error {
			_, err := ReadFile(path, restore)
			return err
		},
	}
}

// WithRevision returns a Part that periodic saves skip until revision returns another number. It suits a state that is
// too large to encode only to find it unchanged.
func (p Part) WithRevision(revision func() uint64) Part {
	p.revision = revision
	return p
}

// Keeper reads and writes its own files, for state that the gateway must not go on without. Its calls never overlap.
type Keeper interface {
	// Load is called when the directory is opened, and then twice a second while this process owns it.
	Load(dir string)
	Save(dir string, stage Stage) error
}

// NewKeptPart returns a Part whose files are left to k.
func NewKeptPart(k Keeper) Part { return Part{keeper: k} }
