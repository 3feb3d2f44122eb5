package recorder

import (
	"encoding/json"

	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const devProvider = "local"

// UpdateDev notes the providers files of a dev directory's run, before the run can create anything with them. It
// ignores an empty path.
func UpdateDev(state *statedir.Dir, types providertype.Table, paths ...string) error {
	r, err := state.LoadRecord(types)
	if err != nil {
		return err
	}
	// The run creates deleted instances again.
	r.Found = nil
	r.Left = nil
	for _, path := range paths {
		if _, err := r.AddFlag(path); err != nil {
			return err
		}
	}
	return state.SaveRecord(r)
}

// OwnProvider returns the default provider of a dev directory, whose instances are stored in it.
func OwnProvider(state *statedir.Dir) registry.Entry {
	block, _ := json.Marshal(map[string]string{"dir": state.Path(statedir.InstancesDir)}) // strings always encode
	return registry.Entry{Name: devProvider, Type: local.Type, Block: block}
}

// EditedProviders returns the path of a dev directory's generated providers file if it holds more
// than OwnProvider, and otherwise "". The worker reloads that file like any other.
func EditedProviders(state *statedir.Dir, types providertype.Table) string {
	entries, _ := registry.LoadFile(state.Path(statedir.ProvidersFile)) // the worker ignores an invalid file too
	for _, e := range entries {
		if types.Location(e, "") != types.Location(OwnProvider(state), "") {
			return state.Path(statedir.ProvidersFile)
		}
	}
	return ""
}
