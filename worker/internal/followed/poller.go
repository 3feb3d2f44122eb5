package followed

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"

	"github.com/egressfleet/egressfleet/api/fleet/status"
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

	mu       sync.Mutex
	hasLeft  bool
	failures map[string]string // as announced last, by the file's name

	// stored is what the memory's file held when it was as storedInfo describes it.
	stored     reload.Memory
	storedInfo os.FileInfo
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
		p.files.life.ShowProblem(slog.LevelError, state.Message()+": "+state.Err.Error())
	default:
		p.files.life.NotifyProblem(ctx, slog.LevelInfo, "the "+state.Name+" is valid again")
	}
}

// save writes memory unless its file has it already. Writing the same again would lose it on a full disk.
func (p *poller) save(ctx context.Context, memory reload.Memory) {
	path := p.files.memoryFile
	if path == "" || p.hasLeft {
		return
	}
	var err error
	if !p.isStored(memory) {
		p.storedInfo = nil // the new file may have the inode, the size and the time of an earlier one
		err = memory.Save(path)
	}
	if err == nil {
		p.files.unsaved.Store(nil)
		return
	}
	problem := status.LastGoodUnsaved(err.Error(), errors.Is(err, reload.ErrOutdated))
	previous := p.files.unsaved.Swap(&problem)
	if previous == nil || previous.Cause != problem.Cause {
		p.files.life.NotifyProblem(ctx, slog.LevelWarn, problem.Summary+": "+err.Error())
	}
}

// isStored reports whether the memory's file has memory. It notices a file that has been removed or damaged.
func (p *poller) isStored(memory reload.Memory) bool {
	path := p.files.memoryFile
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	if !reload.IsSameVersion(info, p.storedInfo) {
		p.stored, _ = reload.LoadMemory(path) // a damaged file has nothing
		p.storedInfo = info
	}
	return memory.Equal(p.stored)
}
