package settings

import (
	"errors"
	"os"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

func TestCheckSecretsDir_RefusesOnlyTheLossOfADirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("old", 0o700))
	require.NoError(t, os.Mkdir("new", 0o700))
	check := func(from, to string) error {
		previous := Folder{Config: config.Config{SecretsDir: from}}
		return Folder{Config: config.Config{SecretsDir: to}}.CheckSecretsDir(previous)
	}
	require.ErrorContains(t, check("old", "nwe"), `secretsDir: "nwe" is not a directory`)
	require.NoError(t, check("old", "new"))
	require.NoError(t, check("old", ""), "the secrets may be in variables now")
	require.NoError(t, check("missing", "missing"))
	require.NoError(t, check("", "missing"))
}

func TestLoadPoolFile_IsOptional(t *testing.T) {
	t.Chdir(t.TempDir())
	entries, err := LoadPoolFile()
	require.NoError(t, err)
	require.Empty(t, entries)

	require.NoError(t, os.WriteFile(folder.PoolFile, []byte("kind: ["), 0o600))
	_, err = LoadPoolFile()
	require.ErrorContains(t, err, folder.PoolFile)
}

func TestInForce_FindsTheNewestAddressForAlerts(t *testing.T) {
	const base = "installation: a\nprovidersFile: p\n"
	with := func(topic string) string { return base + "notify: {url: 'http://127.0.0.1/" + topic + "'}\n" }
	for name, c := range map[string]struct {
		text, topic string
		isValid     bool
	}{
		"a new address":         {text: with("new"), topic: "new", isValid: true},
		"no address any more":   {text: base, topic: ".", isValid: true},
		"an unknown key":        {text: with("new") + "typo: 1\n", topic: "new"},
		"a slip of indentation": {text: with("new") + "  x: [\n", topic: "applied"},
		"an invalid address":    {text: base + "notify: {url: nowhere}\n", topic: "applied"},
		"only a comment":        {text: "# to do\n", topic: "applied"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			require.NoError(t, os.Mkdir(folder.StateDir, 0o700))
			last := config.LastGood{Started: []byte(with("started")), Applied: []byte(with("applied"))}
			memory := reload.Memory{config.SettingsName: {Paths: []string{folder.SettingsFile}, Kept: last.Texts()}}
			require.NoError(t, memory.Save(folder.MemoryFile))
			require.NoError(t, os.WriteFile(folder.SettingsFile, []byte(c.text), 0o600))

			got := InForce()
			require.Equal(t, c.isValid, got.Fault == nil, got.Fault)
			require.Equal(t, !c.isValid, got.IsLastGood())
			require.Equal(t, "a", got.Installation)
			require.Equal(t, c.topic, path.Base(string(got.Notify.URL.Value)))
		})
	}
}

func TestInForce_NamesAnEmptyFile(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile(folder.SettingsFile, nil, 0o600))
	got := InForce()
	require.ErrorContains(t, got.Fault, "egressfleet.yaml is empty")
	require.False(t, got.IsLastGood())
}

func TestFallBack_DoesNotRepeatTheSameSettings(t *testing.T) {
	t.Parallel()
	text := []byte("installation: a\nprovidersFile: p\n")
	last := config.LastGood{Started: text, Applied: text}
	memory := reload.Memory{config.SettingsName: {Paths: []string{folder.SettingsFile}, Kept: last.Texts()}}
	require.False(t, Folder{Text: text, Memory: memory}.FallBack(errors.New("a port is in use")).IsLastGood())
}

func TestLocalURL_FollowsTheListener(t *testing.T) {
	t.Parallel()
	listen := config.Listen{Host: "0.0.0.0", Port: 1}
	require.Equal(t, "http://127.0.0.1:1", LocalURL(listen, config.TLS{}))
	require.Equal(t, "https://127.0.0.1:1", LocalURL(listen, config.TLS{Certificate: "c"}))
}
