package registry

import (
	"path/filepath"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// Status describes the loaded configuration.
type Status struct {
	File      string    // base name of the providers file
	LoadedAt  time.Time // last successful load; zero if none
	Fault     string    // error of the last load, if it failed
	Since     time.Time // when loads began to fail
	Providers []Info    // sorted by name
}

// Info describes one provider.
type Info struct {
	Name, Type string
	Profile    providers.Profile // zero if the provider is not a Profiler
	BuiltAt    time.Time         // unaffected by loads that reuse the provider
}

// Status returns the state of the configuration.
func (l *Live) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := Status{File: filepath.Base(l.opts.File), LoadedAt: l.loadedAt, Since: l.failingSince}
	if l.loadErr != nil {
		s.Fault = strings.ReplaceAll(l.loadErr.Error(), l.opts.File, s.File)
	}
	set := l.current.Load()
	for _, name := range set.Names() {
		s.Providers = append(s.Providers, set.handles[name].info())
	}
	return s
}

func (h *handle) info() Info {
	i := Info{Name: h.entry.Name, Type: h.entry.Type, BuiltAt: h.builtAt}
	if p, ok := providers.As[providers.Profiler](h.inner); ok {
		i.Profile = p.Profile()
	}
	return i
}
