package settings

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// CheckAccess returns a *folder.AccessError if the fleet needs files that another user keeps from this one. f may have
// a fault.
func (f Folder) CheckAccess() error {
	paths := []string{
		folder.SettingsFile, folder.PoolFile, f.ProvidersFile, f.API.TokensFile, f.Gateway.UpstreamsFile,
		f.API.TLS.Key, f.Gateway.TLS.Key, f.Gateway.Intercept.CA.Key, f.Codec.Keys,
	}
	paths = append(paths, f.Gateway.Identity.Keys...)
	paths = append(paths, f.secretPaths()...)

	stateFiles := statedir.At(folder.StateDir).NeededPaths()
	if dir := f.Gateway.StateDir; dir != "" {
		stateFiles = append(stateFiles, dir)
		for _, file := range statedir.Files() {
			if filepath.Dir(file.Pattern) == statedir.GatewayDir {
				names, _ := statedir.At(dir).Find(filepath.Base(file.Pattern)) // dir itself is checked
				for _, name := range names {
					stateFiles = append(stateFiles, filepath.Join(dir, name))
				}
			}
		}
	}
	return folder.CheckAccess(folder.Needs{Read: paths, State: stateFiles, Folder: ".", StateDir: folder.StateDir})
}

// secretPaths returns the files of the secrets that the Pool file uses.
func (f Folder) secretPaths() (paths []string) {
	store := &secrets.Store{Dir: f.SecretsDir}
	entries, _ := LoadPoolFile() // the start reports a fault
	for _, e := range entries {
		spec := folder.SpecOf(e)
		for _, ref := range []*v1.SecretRef{spec.AuthRef, spec.CloudInit.SecretRef, spec.TLS} {
			if ref != nil && store.Dir != "" && os.Getenv(secrets.Variable(*ref)) == "" {
				paths = append(paths, store.Path(*ref))
			}
		}
	}
	return paths
}

// ExplainDenial adds the files of other users to a "permission denied", if the working directory is a fleet folder.
func ExplainDenial(err error) error {
	_, isExplained := errors.AsType[*folder.AccessError](err)
	if isExplained || !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if _, statErr := os.Stat(folder.SettingsFile); statErr != nil {
		return err
	}
	if denied := InForce().CheckAccess(); denied != nil {
		return fmt.Errorf("%w\n%w", err, denied)
	}
	return err
}
