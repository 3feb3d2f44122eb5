package followed

import (
	"context"
	"log/slog"
	"os"
	"sync"

	"github.com/egressfleet/egressfleet/internal/base/reload"
)

// Announcer is a file that tells the user of its faults in its own words.
type Announcer interface {
	// Announce is called with each new error of the file, and with nil when it is valid again.
	Announce(ctx context.Context, err error)
}

// poller is the state of Files.Start.
type poller struct {
	files *Files

	mu         sync.Mutex
	hasLeft    bool
	failures   map[string]string // as announced last, by the file's name
	saved      reload.Memory
	saveFailed bool
}

// leave saves for the last time, so that no applied edit is lost. From then on, the file may be a successor's.
func (p *poller) leave(ctx context.Context) {
	p.poll(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hasLeft = true
}

func (p *poller) poll(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	failures := map[string]string{}
	memory := reload.Memory{}
	for _, file := range p.files.list() {
		state := file.State()
		memory[state.Name] = state.Record
		if state.Err != nil {
			failures[state.Name] = state.Err.Error()
		}
		if failures[state.Name] != p.failures[state.Name] {
			p.announce(ctx, file, state)
		}
	}
	p.failures = failures
	p.save(ctx, memory)
}

func (p *poller) announce(ctx context.Context, file reload.File, state reload.State) {
	own, hasOwnWords := file.(Announcer)
	switch {
	case hasOwnWords:
		own.Announce(ctx, state.Err)
	case state.Err != nil:
		p.files.life.Show(slog.LevelError, state.Message()+": "+state.Err.Error())
	default:
		p.files.life.Notify(ctx, slog.LevelInfo, "the "+state.Name+" is valid again")
	}
}

// save writes memory if it has changed, or if its file has gone.
func (p *poller) save(ctx context.Context, memory reload.Memory) {
	path := p.files.memoryFile
	if path == "" || p.hasLeft {
		return
	}
	if p.saved == nil {
		p.saved = p.files.previous // writing the same again would lose it on a full disk
	}
	if _, err := os.Stat(path); err == nil && memory.Equal(p.saved) {
		return
	}
	err := memory.Save(path)
	if err == nil {
		p.saved = memory
	} else if !p.saveFailed {
		p.files.life.Notify(ctx, slog.LevelWarn, "cannot save the last good versions of the files, "+
			"so an invalid file would stop the next start; retrying: "+err.Error())
	}
	p.saveFailed = err != nil
}
