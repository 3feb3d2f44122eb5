package cli

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

const initHetzner = "init --provider hetzner --health-target 127.0.0.1:1"

func TestInit_StagesNoSecretInAnyLayout(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	for _, ignored := range []string{"*.pyc", "/token\r\n/secrets/\r\n!*\r\n"} {
		for _, line := range []string{initHetzner, initHetzner + " a/b", "init --list bought", "init a --list bought"} {
			t.Chdir(t.TempDir())
			require.NoError(t, exec.CommandContext(t.Context(), "git", "init").Run())
			require.NoError(t, os.WriteFile(".gitignore", []byte(ignored), 0o600))
			if strings.Contains(line, "--list") {
				require.NoError(t, os.WriteFile("bought", []byte("http://user:password@127.0.0.1:1\n"), 0o600))
			}
			_, errOut, code := runLine(t, nil, line)
			require.Zero(t, code, errOut)

			staged, err := exec.CommandContext(t.Context(), "git", "add", "--all", "--dry-run").Output()
			require.NoError(t, err)
			require.Contains(t, string(staged), "egressfleet.yaml")
			require.NotRegexp(t, "secrets/|state/|token'|bought", string(staged), line)
		}
	}
}

func TestInit_IgnoresTheTargetOfALinkedSecretsFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{".git", "vault", "fleet"} {
		require.NoError(t, os.Mkdir(dir, 0o700))
	}
	require.NoError(t, os.Symlink("../vault", "fleet/secrets"))
	_, errOut, code := runLine(t, nil, initHetzner+" fleet")
	require.Zero(t, code, errOut)
	ignored, err := os.ReadFile(".gitignore")
	require.NoError(t, err)
	require.Equal(t, "/vault\n", string(ignored))
}

func TestInit_DoesNotPrintAProxyGivenAsTheList(t *testing.T) {
	t.Chdir(t.TempDir())
	_, errOut, code := runLine(t, nil, "init --list http://user:s3ntinel@127.0.0.1:1")
	require.Equal(t, exitUsage, code)
	require.NotContains(t, errOut, "s3ntinel")
}

func TestInit_RefusesAnIgnoreFileThatGitWouldNotRead(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Symlink("elsewhere", ".gitignore"))
	_, errOut, _ := runLine(t, nil, initHetzner)
	require.Contains(t, errOut, ".gitignore is a link")
	require.NoFileExists(t, "token")
}

func TestInit_MakesOnlyTheMissingSecretsThatFitTheRest(t *testing.T) {
	const login, cloudInit, certificate = "secrets/proxy/login", "secrets/proxy/cloud-init", "secrets/proxy/certificate"
	read := func(path string) string {
		text, _ := os.ReadFile(path)
		return string(text)
	}
	for _, tc := range []struct {
		removed []string
		want    string
		code    int
	}{
		{nil, "has all the secrets", 0},
		{[]string{login, cloudInit, certificate, "token", "state/running.json"}, "hash was added to tokens.yaml", 0},
		{[]string{cloudInit, certificate}, "without any edits", 0},
		{[]string{login, "token"}, "must match the existing cloud-init", 1},
		{[]string{certificate}, "must match the key", 1},
		{[]string{cloudInit}, "must hold the key", 1},
	} {
		t.Chdir(t.TempDir())
		_, errOut, code := runLine(t, nil, initHetzner)
		require.Zero(t, code, errOut)
		for _, path := range tc.removed {
			require.NoError(t, os.Remove(path))
		}
		before := map[string]string{}
		for _, path := range []string{login, cloudInit, certificate, "token", "tokens.yaml"} {
			before[path] = read(path)
		}

		out, errOut, code := runLine(t, nil, "init")
		require.Contains(t, out+errOut, tc.want)
		require.Equal(t, tc.code, code)
		for path, text := range before {
			require.True(t, strings.HasPrefix(read(path), text), path)
		}
		for _, path := range tc.removed {
			_, err := os.Stat(path)
			require.Equal(t, code == 0, err == nil, path)
		}
		if code == 0 {
			require.Contains(t, read(cloudInit), read(login))
		}
	}
}

func TestInit_LeavesASecretThatAVariableHolds(t *testing.T) {
	t.Chdir(t.TempDir())
	_, errOut, code := runLine(t, nil, initHetzner)
	require.Zero(t, code, errOut)
	require.NoError(t, os.RemoveAll("secrets"))
	t.Setenv("EGRESSFLEET_SECRET_PROXY_LOGIN", "crawler:from-variable")

	_, _, code = runLine(t, nil, "init --agent ShopBot")
	require.Equal(t, exitUsage, code)
	_, errOut, code = runLine(t, nil, "init")
	require.Zero(t, code, errOut)
	require.NoFileExists(t, "secrets/proxy/login")
	text, err := os.ReadFile("secrets/proxy/cloud-init")
	require.NoError(t, err)
	require.Contains(t, string(text), "crawler:from-variable")
}

func TestInit_IgnoresACustomSecretsDirAndNamesTheTimer(t *testing.T) {
	t.Chdir(t.TempDir())
	_, errOut, code := runLine(t, nil, "init --provider gcp --health-target 127.0.0.1:1")
	require.Zero(t, code, errOut)
	settings := "installation: a\nprovidersFile: providers.yaml\nsecretsDir: private\n"
	require.NoError(t, os.WriteFile("egressfleet.yaml", []byte(settings), 0o600))

	out, errOut, code := runLine(t, nil, "init")
	require.Zero(t, code, errOut)
	ignored, err := os.ReadFile(".gitignore")
	require.NoError(t, err)
	require.Contains(t, string(ignored), "/private/proxy/login\n")
	require.Contains(t, out, "powers off")
}

func TestInit_GivesTheTimerToACloneWithoutTLS(t *testing.T) {
	for provider, hasTimer := range map[string]bool{"aws": true, "gcp": true, "hetzner": false} {
		t.Chdir(t.TempDir())
		_, errOut, code := runLine(t, nil, "init --health-target 127.0.0.1:1 --provider "+provider)
		require.Zero(t, code, errOut)
		pool, err := os.ReadFile("pool.yaml")
		require.NoError(t, err)
		withoutTLS := regexp.MustCompile(`(?m)^ *tls:.*\n`).ReplaceAll(pool, nil)
		require.NoError(t, os.WriteFile("pool.yaml", withoutTLS, 0o600))
		require.NoError(t, os.RemoveAll("secrets"))

		out, errOut, code := runLine(t, nil, "init")
		require.Zero(t, code, errOut)
		require.NoFileExists(t, "secrets/proxy/certificate")
		cloudInit, err := os.ReadFile("secrets/proxy/cloud-init")
		require.NoError(t, err)
		require.NotContains(t, string(cloudInit), "https_port")
		require.Equal(t, hasTimer, folder.HasPowerOffTimer(string(cloudInit)), provider)
		require.Equal(t, hasTimer, strings.Contains(out, "powers off"), provider)
	}
}

func TestInit_GivesTheTimerToAPoolThatNamesItsProviderInTheSpread(t *testing.T) {
	t.Chdir(t.TempDir())
	_, errOut, code := runLine(t, nil, "init --provider gcp --health-target 127.0.0.1:1")
	require.Zero(t, code, errOut)
	pool, err := os.ReadFile("pool.yaml")
	require.NoError(t, err)
	moveProvider := strings.NewReplacer("provider: gcp", "", "\nspec:\n", "\nspec:\n  spread: [{provider: gcp}]\n")
	require.NoError(t, os.WriteFile("pool.yaml", []byte(moveProvider.Replace(string(pool))), 0o600))
	require.NoError(t, os.RemoveAll("secrets"))

	out, errOut, code := runLine(t, nil, "init")
	require.Zero(t, code, errOut)
	require.Contains(t, out, "powers off")
}

func TestInit_GivesTheTimerToAPoolIfAnyOfItsProvidersNeedsIt(t *testing.T) {
	t.Chdir(t.TempDir())
	_, errOut, code := runLine(t, nil, initHetzner)
	require.Zero(t, code, errOut)
	pool, err := os.ReadFile("pool.yaml")
	require.NoError(t, err)
	const spread = "  spread: [{provider: hetzner}, {provider: gcp, standby: true}]\n"
	addSpread := strings.NewReplacer("provider: hetzner", "", "\nspec:\n", "\nspec:\n"+spread)
	require.NoError(t, os.WriteFile("pool.yaml", []byte(addSpread.Replace(string(pool))), 0o600))
	addGCPProvider(t)
	require.NoError(t, os.RemoveAll("secrets"))

	out, errOut, code := runLine(t, nil, "init")
	require.Zero(t, code, errOut)
	require.Contains(t, out, "powers off")
}

func TestInit_GivesTheTimerToAProxyOutsideAPool(t *testing.T) {
	const proxy = `kind: Proxy
metadata: {name: single}
spec:
  provider: %s
  port: 3128
  authRef: {name: proxy, key: login}
  cloudInit:
    secretRef: {name: proxy, key: cloud-init}
`
	for provider, hasTimer := range map[string]bool{"gcp": true, "hetzner": false} {
		t.Chdir(t.TempDir())
		_, errOut, code := runLine(t, nil, "init --health-target 127.0.0.1:1 --provider "+provider)
		require.Zero(t, code, errOut)
		require.NoError(t, os.WriteFile("pool.yaml", fmt.Appendf(nil, proxy, provider), 0o600))
		require.NoError(t, os.RemoveAll("secrets"))

		_, errOut, code = runLine(t, nil, "init")
		require.Zero(t, code, errOut)
		require.Equal(t, hasTimer, hasTimerIn(t, "secrets/proxy/cloud-init"), provider)
	}
}

func TestInit_GivesTheTimerToACloudInitIfAnyOfItsPoolsNeedsIt(t *testing.T) {
	for key, firstHasTimer := range map[string]bool{"cloud-init": true, "second-cloud-init": false} {
		t.Chdir(t.TempDir())
		_, errOut, code := runLine(t, nil, initHetzner)
		require.Zero(t, code, errOut)
		addGCPProvider(t)
		pool, err := os.ReadFile("pool.yaml")
		require.NoError(t, err)
		first := regexp.MustCompile(`(?m)^ *tls:.*\n`).ReplaceAllString(string(pool), "")
		second := strings.NewReplacer(
			"name: default", "name: second",
			"provider: hetzner", "provider: gcp",
			"key: cloud-init", "key: "+key,
		).Replace(first)
		require.NoError(t, os.WriteFile("pool.yaml", []byte(first+"---\n"+second), 0o600))
		require.NoError(t, os.RemoveAll("secrets"))

		_, errOut, code = runLine(t, nil, "init")
		require.Zero(t, code, errOut)
		require.Equal(t, firstHasTimer, hasTimerIn(t, "secrets/proxy/cloud-init"), key)
		require.True(t, hasTimerIn(t, "secrets/proxy/"+key), key)
	}
}

func addGCPProvider(t *testing.T) {
	t.Helper()
	providers, err := os.ReadFile("providers.yaml")
	require.NoError(t, err)
	const gcp = "  - {name: gcp, type: gcp, gcp: {project: crawler-project, zones: [us-central1-a]}}\n"
	providers = append(providers, gcp...)
	require.NoError(t, os.WriteFile("providers.yaml", providers, 0o600))
}

func hasTimerIn(t *testing.T, path string) bool {
	t.Helper()
	cloudInit, err := os.ReadFile(path)
	require.NoError(t, err)
	return folder.HasPowerOffTimer(string(cloudInit))
}
