package gcefake

import (
	"maps"
	"path"
	"time"
)

// Happening records the creation (Came is true) or removal of an instance. An insert that fails
// asynchronously records both.
type Happening struct {
	At   time.Time
	Came bool
	Place
	Labels      map[string]string
	MachineType string // the name, such as e2-small
}

// History returns all creations and removals in order.
func (s *Server) History() []Happening {
	s.lockAndAdvance()
	defer s.mu.Unlock()
	return append([]Happening{}, s.history...)
}

// Doubles returns the creations that occurred while another instance with the same value of
// label existed, even one that was being deleted or about to fail.
func Doubles(history []Happening, label string) (duplicates []Happening) {
	live := map[string]int{}
	for _, h := range history {
		owner := h.Labels[label]
		if !h.Came {
			live[owner]--
			continue
		}
		if live[owner]++; live[owner] > 1 {
			duplicates = append(duplicates, h)
		}
	}
	return duplicates
}

func (s *Server) recordHistory(i *instance, created bool) {
	zone, _ := cutScope(i.scope, "zones/")
	s.history = append(s.history, Happening{
		At: s.now, Came: created, Place: Place{i.project, zone, i.name},
		Labels: maps.Clone(i.msg.GetLabels()), MachineType: path.Base(i.msg.GetMachineType()),
	})
}
