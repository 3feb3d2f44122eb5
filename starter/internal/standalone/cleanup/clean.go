package cleanup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/recorder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// CleanOptions configures "egressfleet dev clean".
type CleanOptions struct {
	Types     providertype.Table
	Program   shellquote.Program
	Dir       string   // the dev directory; absolute
	Providers string   // a file that stands in for the recorded ones; absolute, or empty
	Forget    []string // providers that may stay unverified
}

// Clean deletes the dev directory's instances through their providers, and then its state. A
// missing directory is not an error.
func Clean(ctx context.Context, opts CleanOptions, out io.Writer) error {
	if err := statedir.CheckOwnership(opts.Dir); err != nil {
		return err
	}
	state, err := statedir.LockDev(opts.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = io.WriteString(out, "nothing to clean: there is no "+opts.Dir+"\n")
		return err
	}
	if err != nil {
		return err
	}
	defer state.Close()
	defer child.CatchSIGPIPE()()

	c, err := devCleaner(opts, state, out)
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

	text := fmt.Sprintf("removed %d instances and the state in %s\n", len(c.deleted), opts.Dir)
	if left {
		text += "the directory was kept because it contains unrelated files\n"
	}
	_, err = io.WriteString(out, text)
	return err
}

// devCleaner covers the directory's own provider and every other backend that it was used with.
func devCleaner(opts CleanOptions, state *statedir.Dir, out io.Writer) (*cleaner, error) {
	record, err := state.LoadRecord(opts.Types)
	if err != nil {
		return nil, err
	}
	c := newCleaner(state, record, opts.Types, out)
	c.installation = statedir.DevInstallation
	c.shared = true
	c.forget = opts.Forget
	c.keys = codec.Options{Dir: os.Getenv(config.EnvCodecKeys), Current: os.Getenv(config.EnvCodecCurrent)}
	c.command = []string{shellquote.Name, "dev", "clean"}
	if os.Getenv(config.EnvDevDir) != "" {
		program := cmp.Or(opts.Program, shellquote.Name) // the CLI would not find it in the middle of a line
		c.command = []string{"env", config.EnvDevDir + "=" + opts.Dir, string(program), "dev", "clean"}
	}
	if _, err := record.AddFlag(recorder.EditedProviders(state, opts.Types)); err != nil {
		return nil, err
	}
	if opts.Providers == "" {
		return c, nil
	}
	c.command = append(c.command, "--providers", opts.Providers)
	if err := errors.Join(record.AddFlag(opts.Providers)); err != nil {
		c.blocked = append(c.blocked, fmt.Errorf("--providers: %w", err))
		return c, nil
	}
	// The file stands in for those that are gone. The database shows whether it finds everything.
	record.Files = slices.DeleteFunc(record.Files, func(f statedir.ProvidersCopy) bool { return f.Entries == nil })
	return c, nil
}
