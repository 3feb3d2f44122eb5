package folder

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

func read(t *testing.T, parts ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(parts...))
	require.NoError(t, err)
	return string(text)
}

// fillIn replaces the placeholders as a user would.
var fillIn = strings.NewReplacer(
	"regions: [CHANGE-ME]", "regions: [us-east-2]",
	"project: CHANGE-ME", "project: example-proj", "[CHANGE-ME]", "[203.0.113.7/32]",
	"address: CHANGE-ME", "address: 192.0.2.1", "user: CHANGE-ME", "user: me",
	"sha256: CHANGE-ME", "sha256: "+strings.Repeat("ab", 32), ": CHANGE-ME", ": /etc/credential",
)

// Tests that run a folder rely on this to keep their traffic on this machine.
func TestInit_WritesNoPublicTargetIfOneIsGiven(t *testing.T) {
	t.Parallel()
	for _, provider := range Types() {
		dir := t.TempDir()
		_, err := Init(dir, Options{Provider: provider, HealthTarget: "127.0.0.1:1"})
		require.NoError(t, err)
		cfg, err := config.Sources{File: filepath.Join(dir, SettingsFile)}.Load()
		require.NoError(t, err)
		require.Equal(t, config.Health{Target: "127.0.0.1:1"}, cfg.Health, provider)
		require.NotContains(t, read(t, dir, SettingsFile), DefaultHealthTarget)
		require.NotContains(t, read(t, dir, SettingsFile), DefaultFallbackTarget)
	}
}

func TestInit_SetsABudgetOnlyWhereEveryByteIsBilled(t *testing.T) {
	t.Parallel()
	for _, provider := range Types() {
		dir := t.TempDir()
		_, err := Init(dir, Options{Provider: provider})
		require.NoError(t, err)
		cfg, err := config.Sources{File: filepath.Join(dir, SettingsFile)}.Load()
		require.NoError(t, err)
		if provider != "aws" && provider != "gcp" {
			require.Empty(t, cfg.Gateway.Budgets, provider)
			continue
		}
		require.Len(t, cfg.Gateway.Budgets, 1)
		require.Equal(t, provider, cfg.Gateway.Budgets[0].Provider)
		require.Equal(t, budget.PerMonth, cfg.Gateway.Budgets[0].Per)
	}
}

func TestInit_CommentedLimitsAreValid(t *testing.T) {
	t.Parallel()
	example := regexp.MustCompile(`(?m)^( +)# ( *- \{|identity:|budgets:)`)
	for _, provider := range []string{"local", "aws"} {
		dir := t.TempDir()
		_, err := Init(dir, Options{Provider: provider})
		require.NoError(t, err)
		file := filepath.Join(dir, SettingsFile)
		require.NoError(t, os.WriteFile(file, []byte(example.ReplaceAllString(read(t, file), "$1$2")), 0o600))
		cfg, err := config.Sources{File: file}.Load()
		require.NoError(t, err)
		require.Equal(t, "ShopBot", cfg.Gateway.Identity.Agent)
		require.Len(t, cfg.Gateway.Budgets, 2)
		require.NotEmpty(t, cfg.Gateway.Sites.For("asked-us-to-stop.example").DeniedBy)
		require.True(t, cfg.Gateway.Sites.For("news.example").ObeysRobots)
	}
}

func TestInit_WritesWorkingFolderForEveryProvider(t *testing.T) {
	t.Parallel()
	for _, factory := range all.Factories() {
		t.Run(factory.Type(), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			result, err := Init(dir, Options{Provider: factory.Type()})
			require.NoError(t, err)

			cfg, err := config.Sources{File: filepath.Join(dir, SettingsFile)}.Load()
			require.NoError(t, err)
			require.Equal(t, result.Installation, cfg.Installation)
			require.Equal(t, factory.Type() == "local", cfg.Health.Target == "", "only local proxies have a built-in target")
			require.Equal(t, factory.Type() == "local", cfg.Health.FallbackTarget == "")
			require.Equal(t, target.PublicOnly, cfg.Gateway.AllowPrivateTargets)

			path := filepath.Join(dir, cfg.ProvidersFile)
			require.Equal(t, len(result.ToEdit) == 0, CheckEdited(path) == nil)
			require.NoError(t, os.WriteFile(path, []byte(fillIn.Replace(read(t, path))), 0o600))
			require.NoError(t, CheckEdited(path))
			entries, err := registry.LoadFile(path)
			require.NoError(t, err)
			set, err := registry.Build(t.Context(), registry.Options{
				Installation: cfg.Installation, Entries: entries, Factories: all.Factories(),
			})
			require.NoError(t, err)
			defer set.Close()

			objects, err := manifest.Decode(PoolFile, strings.NewReader(read(t, dir, PoolFile)), "default")
			require.NoError(t, err)
			spec := objects[0].Pool.Spec.Template.Spec
			require.Equal(t, []string{spec.Provider}, set.Names())
			store := secrets.Store{Dir: filepath.Join(dir, cfg.SecretsDir), Getenv: func(string) string { return "" }}
			user, password, err := store.Login(*spec.AuthRef)
			require.NoError(t, err)
			require.Equal(t, spec.CloudInit.SecretRef != nil, spec.TLS != nil, "every VM, and nothing else, serves TLS")
			if ref := spec.CloudInit.SecretRef; ref != nil {
				cloudInit := read(t, store.Dir, ref.Name, ref.Key)
				require.Contains(t, cloudInit, user+":"+password+"\n")
				requireServes(t, cloudInit, read(t, store.Dir, spec.TLS.Name, spec.TLS.Key))
				require.Less(t, len(cloudInit), 8<<10, "half of EC2's limit is left for the user's edits")
			}

			file, err := access.Open(filepath.Join(dir, cfg.API.TokensFile), nil, nil)
			require.NoError(t, err)
			grant := file.Find(strings.TrimSpace(read(t, dir, TokenFile)))
			require.True(t, grant != nil && grant.May(access.ScopeGateway) && grant.May(access.ScopeWrite))
		})
	}
}

func TestInit_KeepsSecretsPrivateAndUnique(t *testing.T) {
	t.Parallel()
	first, second := filepath.Join(t.TempDir(), "crawl"), filepath.Join(t.TempDir(), "crawl")
	a, err := Init(first, Options{Provider: "gcp"})
	require.NoError(t, err)
	b, err := Init(second, Options{Provider: "gcp"})
	require.NoError(t, err)
	require.NotEqual(t, a.Installation, b.Installation)
	for _, name := range []string{TokenFile, loginFile, certificateFile} {
		require.NotEqual(t, read(t, first, name), read(t, second, name))
	}
	require.NoError(t, filepath.Walk(first, func(path string, info fs.FileInfo, err error) error {
		require.Zero(t, info.Mode().Perm()&0o077, path)
		return err
	}))
}

func TestInit_NeverOverwrites(t *testing.T) {
	t.Parallel()
	for _, name := range []string{SettingsFile, PoolFile, ProvidersFile, tokensFile, TokenFile, StateDir} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("mine"), 0o600))
		_, err := Init(dir, Options{Provider: "local"})
		require.ErrorContains(t, err, "already has "+name)
		left, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Len(t, left, 1, "nothing else is written")
		require.Equal(t, "mine", read(t, dir, name))
	}

	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, IgnoreFile), []byte("mine"), 0o600))
	_, err := Init(dir, Options{Provider: "local"})
	require.NoError(t, err)
	require.Equal(t, "mine\n/secrets/\n/state/\n/token\n", read(t, dir, IgnoreFile))
}

func TestInstallationName_IsDNSLabel(t *testing.T) {
	t.Parallel()
	for dir, want := range map[string]string{
		"/x/crawl": "crawl-", "/x/My Crawl_2": "my-crawl-2-", "/": "fleet-", "/x/2026-news": "news-",
		"/x/爬虫":                       "fleet-",
		"/x/fifteen-letters-and-more": "fifteen-letters-",
	} {
		name := installationName(dir)
		require.True(t, v1.IsName(name), name)
		require.Equal(t, want, name[:len(name)-8])
	}
}

func TestCurrent_FollowsRunningFleet(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile(SettingsFile, nil, 0o600))
	_, isFolder, err := fleetdir.Current()
	require.NoError(t, err)
	require.False(t, isFolder, "a worker's settings file may have the same name")

	require.NoError(t, os.Remove(SettingsFile))
	_, err = Init(".", Options{Provider: "local"})
	require.NoError(t, err)
	_, isFolder, err = fleetdir.Current()
	require.True(t, isFolder)
	require.ErrorIs(t, err, fleetdir.ErrNotRunning)

	want := fleetdir.Running{PID: 7, Temporal: "127.0.0.1:1", API: "http://127.0.0.1:2"}
	withdraw, err := want.Publish()
	require.NoError(t, err)
	got, _, err := fleetdir.Current()
	require.NoError(t, err)
	require.Equal(t, want, got)
	withdraw()
	_, _, err = fleetdir.Current()
	require.ErrorIs(t, err, fleetdir.ErrNotRunning)
}

func TestKeepOutOfGit_DoesNothingOutsideAFolder(t *testing.T) {
	t.Parallel()
	changed, err := KeepOutOfGit(filepath.Join(t.TempDir(), "backup.tar.gz"))
	require.NoError(t, err)
	require.Empty(t, changed)
}

// A clone has the link, but not its target, which git ignores.
func TestIgnoreSecrets_NamesTheFixForALinkWithoutATarget(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.Symlink("vault", filepath.Join(dir, "secrets")))
	_, err := ignoreSecrets(dir)
	require.ErrorContains(t, err, "vault")
	require.ErrorContains(t, err, "create that directory")
}
