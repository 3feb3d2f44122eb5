package recorder

import (
	"bytes"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// recordInterval is well below reload.Quiet, for which the worker lets a changed file settle, so that
// a provider is recorded before the worker can create an instance on it.
const recordInterval = 100 * time.Millisecond

// Follow calls record for each version of the providers file. Call stop only after the
// worker has exited, because it reloads the file until then.
func Follow(path string, record func() error, logf func(format string, args ...any)) (stop func()) {
	var recorded []byte
	var lastErr string
	read := func() []byte {
		text, _ := limitfile.Read(path, statedir.MaxFileBytes) // the worker reports a file that cannot be read
		return text
	}

	check := func() {
		text := read()
		if len(text) == 0 || bytes.Equal(text, recorded) {
			return
		}
		recorded = nil
		if _, err := registry.LoadFile(path); err == nil {
			if err := record(); err != nil {
				if err.Error() != lastErr {
					logf("cannot record the providers of %s, so keep them in that file; retrying: %v", path, err)
				}
				lastErr = err.Error()
				return
			}
		}
		if bytes.Equal(text, read()) { // otherwise record may have seen another version
			recorded, lastErr = text, ""
		}
	}

	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(recordInterval)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				check()
				return
			case <-ticker.C:
				check()
			}
		}
	})

	return func() {
		close(done)
		running.Wait()
	}
}
