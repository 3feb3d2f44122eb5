package standalone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Clean deletes the dev directory's instances through their providers, and then its state. A
// missing directory is not an error.
func Clean(ctx context.Context, s Settings, out io.Writer) error {
	if err := statedir.CheckOwnership(s.dir); err != nil {
		return err
	}
	state, err := statedir.LockDev(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = io.WriteString(out, "nothing to clean: there is no "+s.dir+"\n")
		return err
	}
	if err != nil {
		return err
	}
	defer state.Close()
	defer catchSIGPIPE()()
	c, err := devCleaner(s, state, out)
	if err == nil {
		err = c.checkForget()
	}
	if err == nil {
		err = c.run(ctx)
	}
	if err != nil {
		return err
	}
	left, err := state.Remove()
	if err != nil {
		return err
	}
	text := fmt.Sprintf("removed %d instances and the state in %s\n", len(c.deleted), s.dir)
	if left {
		text += "the directory was kept because it contains unrelated files\n"
	}
	_, err = io.WriteString(out, text)
	return err
}

// devCleaner covers the directory's own provider and every other backend that it was used with.
func devCleaner(s Settings, state *statedir.Dir, out io.Writer) (*cleaner, error) {
	record, err := state.LoadRecord()
	if err != nil {
		return nil, err
	}
	c := newCleaner(state, record, out)
	c.installation = devInstallation
	c.shared = true
	c.forget = s.forget
	c.keys = codec.Options{Dir: os.Getenv(config.EnvCodecKeys), Current: os.Getenv(config.EnvCodecCurrent)}
	c.command = []string{s.command, "dev", "clean"}
	if os.Getenv(config.EnvDevDir) != "" {
		c.command = slices.Insert(c.command, 0, "env", config.EnvDevDir+"="+s.dir)
	}
	if _, err := record.AddFlag(editedProviders(state)); err != nil {
		return nil, err
	}
	if s.providers == "" {
		return c, nil
	}
	c.command = append(c.command, "--providers", s.providers)
	if err := errors.Join(record.AddFlag(s.providers)); err != nil {
		c.blocked = append(c.blocked, fmt.Errorf("--providers: %w", err))
		return c, nil
	}
	// The file stands in for those that are gone. The database shows whether it finds everything.
	record.Files = slices.DeleteFunc(record.Files, func(f statedir.ProvidersCopy) bool { return f.Entries == nil })
	return c, nil
}
