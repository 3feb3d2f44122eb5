package up

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/activities/secrets"
	"github.com/egressfleet/egressfleet/providers/shared/userdata"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

// checkSecrets fails only for a run that could get no exit. Otherwise it warns, because the rest of the fleet works,
// and a Pool recovers once its secrets appear.
func (f *Fleet) checkSecrets(cfg settings.Folder, found findings) error {
	f.warnOfInvalidCloudInits(cfg, found.entries)
	stopsAll, err := missingSecrets(cfg, found.entries)
	if err == nil {
		return nil
	}
	if stopsAll && f.owner == ownedByRuns && !found.hasFleet {
		return err
	}
	f.logf("warning: %v", err)
	return nil
}

// warnOfInvalidCloudInits does not stop the start, because an image may run a proxy without its cloud-init.
func (f *Fleet) warnOfInvalidCloudInits(cfg settings.Folder, entries []manifest.Entry) {
	store := &secrets.Store{Dir: cfg.SecretsDir, Getenv: os.Getenv}
	for _, e := range entries {
		cloudInit := folder.SpecOf(e).CloudInit
		text := cloudInit.Bytes()
		if cloudInit.SecretRef != nil {
			text, _ = store.Read(*cloudInit.SecretRef) // the worker reports one that cannot be read
		}
		if err := userdata.CheckYAML(text); err != nil {
			f.logf(`warning: new VMs of %s will ignore their cloud-init, because %v; `+
				`"egressfleet doctor" names the file`, e.Name(), err)
		}
	}
}

// missingSecrets names the secrets that entries lack, and reports whether that leaves the folder without any exit.
func missingSecrets(cfg settings.Folder, entries []manifest.Entry) (stopsAll bool, _ error) {
	store := &secrets.Store{Dir: cfg.SecretsDir, Getenv: os.Getenv}
	stopsAll = !cfg.Gateway.HasList()
	var paths []string
	for _, e := range entries {
		missing := folder.MissingSecrets(store, e)
		if len(missing) == 0 {
			stopsAll = false
		}
		paths = append(paths, missing...)
	}
	if len(paths) == 0 {
		return false, nil
	}

	slices.Sort(paths)
	list := strings.Join(slices.Compact(paths), ", ")
	return stopsAll, fmt.Errorf("%s needs %s, which the folder lacks; %s", folder.PoolFile, list, folder.CompleteAdvice)
}
