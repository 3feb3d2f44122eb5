package cloudapi_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

func requirePermanent(t *testing.T, err error, message string) {
	t.Helper()
	require.ErrorContains(t, err, message)
	class, _ := providerkit.ExplicitClass(err)
	require.Equal(t, providers.ErrPermanent, class)
}

func TestCheckName_RejectsWhatCouldChangeAURL(t *testing.T) {
	t.Parallel()
	require.NoError(t, cloudapi.CheckName("image", "ubuntu-24.04", "debian-13"))
	for _, name := range []string{"", "..", "a/b", "a?b", "Ubuntu", "a\n", strings.Repeat("a", 129)} {
		requirePermanent(t, cloudapi.CheckName("image", name, "debian-13"), "is not a valid name, such as debian-13")
	}
}

func TestCheckList_NamesTheEntryToRemove(t *testing.T) {
	t.Parallel()
	require.NoError(t, cloudapi.CheckList("sshKeys", []string{"a", "b"}))
	require.ErrorContains(t, cloudapi.CheckList("sshKeys", []string{"a", ""}), `sshKeys[1]: ""`)
	require.ErrorContains(t, cloudapi.CheckList("sshKeys", []string{"a", "b", "a"}), `sshKeys[2]: "a"`)
}

func TestParseNumberedID_NeedsAPositiveNumberAndAName(t *testing.T) {
	t.Parallel()
	const pattern = "servers/<number>/<name>"
	number, name, err := cloudapi.ParseNumberedID(pattern, "servers/42/proxy-a")
	require.NoError(t, err)
	require.EqualValues(t, 42, number)
	require.Equal(t, "proxy-a", name)
	for _, id := range []string{
		"", "servers/42", "disks/42/a", "servers/0/a", "servers/-1/a", "servers/x/a", "servers/9223372036854775808/a",
	} {
		_, _, err := cloudapi.ParseNumberedID(pattern, id)
		requirePermanent(t, err, "is not of the form "+pattern)
	}
}
