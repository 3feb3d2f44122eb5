//go:build tools

package packaging

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPackageVersion_SortsLikeTheReleases(t *testing.T) {
	oldestFirst := []string{
		onHost(t, "git", "rev-parse", "--short", "HEAD"), // "git describe" without a tag
		"v0.1.0",
		"v1.2.3-alpha-2",
		"v1.2.3-rc.1",
		"v1.2.3-rc.1-dirty",
		"v1.2.3-rc.1-4-gabc1234",
		"v1.2.3-rc.2",
		"v1.2.3-rc.10",
		"v1.2.3",
		"v1.2.3-dirty",
		"v1.2.3-9-gfff1234",
		"v1.2.3-9-gfff1234-dirty",
		"v1.2.3-10-g0001234",
		"1.2.4",
		"v1.10.0",
	}
	previous := "0"
	for _, release := range oldestFirst {
		version := packageVersion(t, release)
		onHost(t, "dpkg", "--compare-versions", previous, "lt", version)
		order := onHost(t, "rpm", "--eval", fmt.Sprintf("%%{lua:print(rpm.vercmp(%q, %q))}", previous, version))
		require.Equal(t, "-1", order, "rpm must sort %s before %s", previous, version)
		previous = version
	}
}

func TestPackageVersion_CountsCommitsWithoutATag(t *testing.T) {
	commit := onHost(t, "git", "rev-parse", "--short", "HEAD")
	count := onHost(t, "git", "rev-list", "--count", "HEAD")
	require.Equal(t, "0.0.0+"+count+".g"+commit+".dirty", packageVersion(t, commit+"-dirty"))
}

func TestPackageVersion_AcceptsAName(t *testing.T) {
	require.Equal(t, "0.0.0+my.build", packageVersion(t, "my-build"))
}

// packageVersion converts a release's version, and requires a result that both formats allow.
func packageVersion(t *testing.T, release string) string {
	t.Helper()
	version := onHost(t, "tools/release.sh", "package-version", release)
	require.Regexp(t, `^[0-9][0-9A-Za-z.+~]*$`, version)
	return version
}
