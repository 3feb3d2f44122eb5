package cleanup

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/providertype/builtin"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/recorder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/testsuite/toy"
)

// toyAs returns the types of a CLI that knows the toy provider only by its factory.
func toyAs(typ string) providertype.Table {
	construct := func(ctx context.Context, env registry.Env, cfg toy.Config) (*toy.Provider, error) {
		return toy.New(ctx, env.Name, env.Installation, cfg)
	}
	return builtin.Table([]registry.Factory{registry.NewFactory(typ, construct)})
}

// useToy records a version of the provider "mine", as "egressfleet up" does.
func (f *downFixture) useToy(typ, block string) {
	f.write(fmt.Sprintf("  - {name: mine, type: %s, %[1]s: %s}\n", typ, block))
	require.NoError(f.t, recorder.NewFolder(f.state, toyAs(typ)).Update(foldertest.Settings(f.t)))
}

// toyBackend creates a directory with one instance.
func (f *downFixture) toyBackend(dir string) {
	require.NoError(f.t, os.Mkdir(dir, 0o700))
	p, err := toy.New(f.t.Context(), "mine", f.installation, toy.Config{Dir: dir})
	require.NoError(f.t, err)
	_, err = p.Create(f.t.Context(), providers.CreateRequest{
		Name: providers.NameFromUID(dir), UID: dir, Installation: f.installation, Owner: "default/a",
	})
	require.NoError(f.t, err)
}

func TestDown_SweepsEveryVersionOfAnOwnType(t *testing.T) {
	for _, typ := range []string{"toy", "hetzner"} { // the second takes a built-in type's name
		t.Run(typ, func(t *testing.T) {
			f := newDownFixture(t)
			f.toyBackend("vms-a")
			f.toyBackend("vms-b")
			f.useToy(typ, "{dir: vms-a}")
			f.useToy(typ, "{dir: vms-a, token: s3cret}")
			f.useToy(typ, "{dir: vms-b}")
			f.useToy(typ, "{dir: vms-b, sourceRange: 127.0.0.0/8}")
			require.NotContains(t, foldertest.RecordText(t), "s3cret", "no worker can have used an unknown key")

			var out strings.Builder
			require.NoError(t, Down(t.Context(), DownOptions{Types: toyAs(typ), Settings: settings.InForce()}, &out))
			require.Contains(t, out.String(), "deleting the instances of "+f.installation)
			require.Contains(t, out.String(), "deleted 2 instances and")
			left, err := filepath.Glob("vms-*/*")
			require.NoError(t, err)
			require.Empty(t, left)
		})
	}
}

func TestDown_NeverVerifiesOneVersionOfAnOwnTypeByAnother(t *testing.T) {
	f := newDownFixture(t)
	f.toyBackend("vms")
	f.useToy("toy", "{dir: s3cret, sourceRange: refused-by-the-constructor}")
	f.useToy("toy", "{dir: vms}")
	err := Down(t.Context(), DownOptions{Types: toyAs("toy"), Settings: settings.InForce()}, io.Discard)
	require.ErrorContains(t, err, `"mine" is unverified`)
	require.NotContains(t, err.Error(), "s3cret")
}

func TestDown_KeepsTheRecordOfATypeThatItLacks(t *testing.T) {
	f := newDownFixture(t)
	f.toyBackend("vms")
	f.useToy("toy", "{dir: vms}")
	f.write()
	require.Contains(t, f.downFails(), `"toy" is not a provider type`)

	var out strings.Builder
	require.NoError(t, Down(t.Context(), DownOptions{Types: toyAs("toy"), Settings: settings.InForce()}, &out))
	require.Contains(t, out.String(), "deleted 1 instance and")
}
