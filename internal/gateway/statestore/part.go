package statestore

import (
	"encoding/json"
	"errors"
	"fmt"
)

// format is the version of the files. Adding a field does not change it.
const format = 1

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
	name    string
	encode  func(Stage) ([]byte, error)
	restore func([]byte) error
}

type file[T any] struct {
	Format int `json:"format"`
	State  T   `json:"state"`
}

var errDamaged = errors.New("it is not a whole state file")

// NewPart returns a Part that is stored as JSON. restore adds to the current state, unless it finds the value invalid.
func NewPart[T any](name string, save func(Stage) T, restore func(T) (valid bool)) Part {
	return Part{
		name:   name,
		encode: func(stage Stage) ([]byte, error) { return json.Marshal(file[T]{format, save(stage)}) },
		restore: func(text []byte) error {
			var f file[T]
			err := json.Unmarshal(text, &f) // its error may quote the file
			if f.Format > format {
				return fmt.Errorf("it has format %d of a newer release, and this one reads format %d", f.Format, format)
			}
			if err != nil || f.Format != format {
				return errDamaged
			}
			if valid := restore(f.State); !valid {
				return errDamaged
			}
			return nil
		},
	}
}
