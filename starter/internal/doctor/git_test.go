package doctor_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/secrets"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

// inRepository returns a folder in a new repository, and a function that runs git there.
func inRepository(t *testing.T) (*fixture, func(args string)) {
	t.Helper()
	program, err := exec.LookPath("git")
	if err != nil {
		t.Skip("git is not installed")
	}
	f := newFixture(t, "local")
	require.NoError(t, os.Symlink(program, filepath.Join(f.bin, "git")))
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	git := func(args string) {
		out, err := exec.CommandContext(t.Context(), program, strings.Fields(args)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	git("init")
	return f, git
}

func TestCheck_FailsIfGitTracksASecret(t *testing.T) {
	f, git := inRepository(t)
	git("add -A")
	f.requireFindings(providers.FindingFailed)
	f.requireFindings(providers.FindingWarning)

	f.edit(".gitignore", "/token\n", "")
	f.requireFindings(providers.FindingWarning, "git: token .* would stage it")

	git("add --force token secrets state")
	f.requireFindings(providers.FindingFailed, "git: token ", "secrets/proxy rm -r --cached -- login", "git: state ")

	git("rm -r --cached token state")
	f.write(".gitattributes", "secrets/** filter=git-crypt\n")
	f.requireFindings(providers.FindingFailed)

	f.write(".git/index", "damaged")
	f.requireFindings(providers.FindingUnknown, "git: cannot tell")
}

func TestCheck_NamesALinkedSecretAsGitKnowsIt(t *testing.T) {
	f, git := inRepository(t)
	require.NoError(t, os.Rename("secrets", "vault"))
	require.NoError(t, os.Symlink("vault", "secrets"))
	git("add -A")
	f.requireFindings(providers.FindingFailed, "vault/proxy rm -r --cached -- login")
}

func TestCheck_PrintsAGitCommandThatWorksInAnotherRepository(t *testing.T) {
	f, git := inRepository(t)
	vault := filepath.Join(t.TempDir(), "ann's")
	require.NoError(t, os.Rename("secrets", vault))
	require.NoError(t, os.Symlink(vault, "secrets"))
	git("-C secrets init")
	git("-C secrets add proxy/login")
	failures := f.findings(f.check(), providers.FindingFailed)
	require.Len(t, failures, 1)

	runElsewhere(t, regexp.MustCompile(`run "(git .*)"`).FindStringSubmatch(failures[0])[1])
	f.requireFindings(providers.FindingFailed)
}

func TestCheck_FindsTrackedSecretsInTheSettingsAndTheList(t *testing.T) {
	f, git := inRepository(t)
	f.edit(folder.SettingsFile, "gateway:\n", "gateway:\n  upstreamsFile: list.txt\n")
	f.requireFindings(providers.FindingFailed, "list.txt does not exist")

	f.write("list.txt", "127.0.0.1:1\n")
	git("add -A")
	f.requireFindings(providers.FindingFailed)

	f.write("list.txt", "http://user:password@127.0.0.1:1\n")
	f.write(folder.SettingsFile, f.read(folder.SettingsFile)+"notify: {url: 'http://127.0.0.1:1/topic'}\n")
	f.requireFindings(providers.FindingFailed, "git: list.txt ", "git: egressfleet.yaml .*notify.urlFile")
}

func TestCheck_PassesACloneOnceItIsCompleted(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.edit(folder.PoolFile, "port: 3128", "port: 3129")
	for _, path := range []string{"secrets/proxy", "state", "token"} {
		require.NoError(t, os.RemoveAll(path))
	}
	const fix = `: .*"egressfleet init" makes`
	f.requireFindings(providers.FindingFailed, "authRef"+fix, "secretRef"+fix, "tls"+fix)

	objects, err := settings.LoadPoolFile()
	require.NoError(t, err)
	store := &secrets.Store{Dir: "secrets", Getenv: os.Getenv}
	clone := folder.Clone{Secrets: store, Objects: append(objects, objects...), TokensFile: "tokens.yaml"}
	_, err = clone.Complete()
	require.NoError(t, err)
	f.requireFindings(providers.FindingFailed)
	f.requireFindings(providers.FindingWarning)
}

func TestCheck_DoesNotPrintATokenInPlaceOfAFile(t *testing.T) {
	f := newFixture(t, "local")
	token := strings.Repeat("aB3d", 16)
	for _, block := range []string{"hetzner, hetzner: {credentialsFile: %s}", "kvm, kvm: {hosts: [{keyFile: %s}]}"} {
		f.write("providers.yaml", "providers: [{name: a, type: "+fmt.Sprintf(block, token)+"}]")
		f.requireFindings(providers.FindingFailed, "File: looks like a secret")
		require.NotContains(t, fmt.Sprint(f.check().Report()), token)
	}

	f.edit(folder.SettingsFile, "tokens.yaml", token)
	f.requireFindings(providers.FindingFailed, "api.tokensFile: looks like a secret")
	require.NotContains(t, fmt.Sprint(f.check().Report()), token)
}

func TestCheck_RefusesACloudConfigThatIsNotYAML(t *testing.T) {
	f := newFixture(t, "hetzner")
	const path = "secrets/proxy/cloud-init"
	valid := f.read(path)
	for text, failures := range map[string][]string{
		valid + "\tbad: [":              {`not valid YAML, at or after line \d+`},
		"#cloud-config\na: *password\n": {`not valid YAML, at or after line 2\b`},
		"#cloud-config\n- a\n":          {"not a YAML mapping"},
		valid + "---\na: 1\n":           {"more than one YAML document"},
		"#cloud-config\n---\na: 1\n":    nil,
		"#cloud-config\n":               nil,
		valid + "a: 1\na: 2\n":          nil,
		"#cloud-config-archive\n- a\n":  nil,
		"#!/bin/sh\n\tbad: [":           nil,
	} {
		f.write(path, text)
		f.requireFindings(providers.FindingFailed, failures...)
	}
}
