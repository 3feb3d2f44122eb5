package codec_test

import (
	"bytes"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/codec"
)

// Two keys, as `openssl rand -base64 32` writes them.
const (
	keyA = "qM3Cq1o5N0mZq1W8nH2nYyF0c8s0o6mJ0sY3m5bq7pQ="
	keyB = "b2LwQd1uXv8s3c7yZk5nR0tPj9aE4hGfUq6iMxWlC3E="
)

const sentinel = "s3nt1nel"

// keyDir is a directory with one file for each key.
func keyDir(t *testing.T, keys map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for id, key := range keys {
		writeKey(t, dir, id, key)
	}
	return dir
}

func writeKey(t *testing.T, dir, id, key string) {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(dir, id), []byte(key+"\n"), 0o600))
}

func open(t *testing.T, o codec.Options) *codec.Ring {
	t.Helper()
	r, err := codec.Open(o)
	require.NoError(t, err)
	return r
}

func plain() *common.Payload {
	return &common.Payload{
		Metadata: map[string][]byte{"encoding": []byte("json/plain")}, Data: []byte(`"` + sentinel + `"`),
	}
}

func encode(t *testing.T, r *codec.Ring) *common.Payload {
	t.Helper()
	got, err := r.Encode([]*common.Payload{plain()})
	require.NoError(t, err)
	require.Len(t, got, 1)
	return got[0]
}

func decode(r *codec.Ring, p *common.Payload) (*common.Payload, error) {
	got, err := r.Decode([]*common.Payload{p})
	if err != nil {
		return nil, err
	}
	return got[0], nil
}

func TestRing_RoundTrip(t *testing.T) {
	t.Parallel()
	r := open(t, codec.Options{Dir: keyDir(t, map[string]string{"2026-11": keyA})})
	p := encode(t, r)
	require.Equal(t, map[string]string{
		"encoding": "binary/encrypted", "encryption-cipher": "AES-256-GCM", "encryption-key-id": "2026-11",
	}, metadata(p))
	require.NotContains(t, string(p.Data), sentinel)
	require.NotContains(t, string(p.Data), "json/plain", "the metadata is hidden, too")
	require.NotEqual(t, p.Data, encode(t, r).Data, "nonces must differ")
	got, err := decode(r, p)
	require.NoError(t, err)
	require.Equal(t, plain().GetData(), got.GetData())
	require.Equal(t, metadata(plain()), metadata(got))
}

func metadata(p *common.Payload) map[string]string {
	all := map[string]string{}
	for k, v := range p.GetMetadata() {
		all[k] = string(v)
	}
	return all
}

func TestDecode_PassesPlaintextThrough(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]*codec.Ring{
		"a ring":     open(t, codec.Options{Dir: keyDir(t, map[string]string{"a": keyA})}),
		"empty ring": open(t, codec.Options{}),
	} {
		got, err := decode(r, plain())
		require.NoError(t, err, name)
		require.Equal(t, plain().GetData(), got.GetData(), name)
	}
}

func TestRing_WithoutKeysDoesNotEncrypt(t *testing.T) {
	t.Parallel()
	r := open(t, codec.Options{})
	require.False(t, r.HasKeys())
	require.Equal(t, plain().GetData(), encode(t, r).GetData())
	failure := r.FailureConverter().ErrorToFailure(temporal.NewApplicationError("text", "Class"))
	require.Equal(t, "text", failure.GetMessage())
	_, err := r.DataConverter().ToPayload("x")
	require.NoError(t, err)
}

func TestRing_EncryptsWithCurrentKey(t *testing.T) {
	t.Parallel()
	dir := keyDir(t, map[string]string{"a": keyA})
	old := encode(t, open(t, codec.Options{Dir: dir}))
	writeKey(t, dir, "b", keyB)
	for name, o := range map[string]codec.Options{
		"b": {Dir: dir}, // the last name
		"a": {Dir: dir, Current: "a"},
	} {
		both := open(t, o)
		require.Equal(t, name, both.Current())
		require.Equal(t, name, metadata(encode(t, both))["encryption-key-id"])
		_, err := decode(both, old)
		require.NoError(t, err)
	}
}

func TestDecode_MissingKeyFailsOnlyTask(t *testing.T) {
	t.Parallel()
	p := encode(t, open(t, codec.Options{Dir: keyDir(t, map[string]string{"lost": keyA})}))
	for name, r := range map[string]*codec.Ring{
		"another key": open(t, codec.Options{Dir: keyDir(t, map[string]string{"b": keyB})}),
		"no key":      open(t, codec.Options{}),
	} {
		_, err := decode(r, p)
		var missing *codec.UnknownKeyError
		require.ErrorAs(t, err, &missing, name)
		require.Equal(t, "lost", missing.ID)
		require.ErrorContains(t, err, `key "lost", which this process does not have`)
		require.ErrorContains(t, err, "EGRESSFLEET_CODEC_KEYS")
		var taskFailure *converter.WorkflowTaskFailureError
		require.ErrorAs(t, err, &taskFailure)
		require.True(t, codec.IsUnreadable(r.DataConverter().FromPayload(p, new(string))))
	}
}

func TestDecode_RejectsTampering(t *testing.T) {
	t.Parallel()
	r := open(t, codec.Options{Dir: keyDir(t, map[string]string{"a": keyA, "same": keyA, "z": keyB}), Current: "a"})
	for name, alter := range map[string]func(*common.Payload){
		"flipped ciphertext bit": func(p *common.Payload) { p.Data[len(p.Data)/2] ^= 1 },
		"flipped nonce bit":      func(p *common.Payload) { p.Data[0] ^= 1 },
		"truncated":              func(p *common.Payload) { p.Data = p.Data[:len(p.Data)-1] },
		"shorter than the nonce": func(p *common.Payload) { p.Data = p.Data[:5] },
		"empty":                  func(p *common.Payload) { p.Data = nil },
		"the id of another key":  func(p *common.Payload) { p.Metadata["encryption-key-id"] = []byte("z") },
		// The key bytes are identical, so only the authenticated metadata detects this.
		"ID of an identical key": func(p *common.Payload) { p.Metadata["encryption-key-id"] = []byte("same") },
		"another cipher":         func(p *common.Payload) { p.Metadata["encryption-cipher"] = []byte("none") },
	} {
		p := encode(t, r)
		alter(p)
		_, err := decode(r, p)
		require.Error(t, err, name)
		require.ErrorContains(t, err, string(p.Metadata["encryption-key-id"]), name)
		require.True(t, codec.IsUnreadable(err), name)
		require.NotContains(t, err.Error(), sentinel)
	}
}

func TestOpen_RejectsInvalidKeyFile(t *testing.T) {
	t.Parallel()
	const short = "c2VudGluZWwtc2hvcnQ="
	for name, tt := range map[string]struct {
		file, text string
		mode       os.FileMode
		want       string
	}{
		"too short":            {"k", short, 0o600, "does not hold 32 bytes in standard base64"},
		"too long":             {"k", keyA + keyA, 0o600, "does not hold 32 bytes"},
		"hexadecimal":          {"k", strings.Repeat("ab", 32), 0o600, "does not hold 32 bytes"},
		"32 raw bytes":         {"k", strings.Repeat("k", 32), 0o600, "does not hold 32 bytes"},
		"a line in the middle": {"k", keyA[:20] + "\n" + keyA[20:], 0o600, "does not hold 32 bytes"},
		"URL base64":           {"k", strings.Replace(keyA, "q", "_", 1), 0o600, "does not hold 32 bytes"},
		"empty":                {"k", "", 0o600, "does not hold 32 bytes"},
		"readable by all":      {"k", keyA, 0o644, "mode 0644 allows access by all users; chmod 0600"},
		"writable by all":      {"k", keyA, 0o602, "mode 0602 allows access by all users"},
		"a name with a blank":  {"my key", keyA, 0o600, "the name is not a valid key ID"},
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, tt.file)
		require.NoError(t, os.WriteFile(file, []byte(tt.text), 0o600))
		require.NoError(t, os.Chmod(file, tt.mode)) // whatever the umask is
		_, err := codec.Open(codec.Options{Dir: dir})
		require.ErrorContains(t, err, "key file "+file+": ", name)
		require.ErrorContains(t, err, tt.want, name)
		if tt.text != "" {
			require.NotContains(t, err.Error(), tt.text[:8], name)
		}
	}
}

func TestOpen_AdviceNeverOverwritesADamagedKey(t *testing.T) {
	dir := keyDir(t, map[string]string{"k": keyA + " "})
	_, err := codec.Open(codec.Options{Dir: dir, Current: "k"})
	require.ErrorContains(t, err, "restore it")
	_, command, _ := strings.Cut(err.Error(), "create one: ")
	create := exec.CommandContext(t.Context(), "sh", "-c", strings.Replace(command, "FILE", "k", 1))
	create.Dir = dir
	require.Error(t, create.Run())

	kept, err := os.ReadFile(filepath.Join(dir, "k"))
	require.NoError(t, err)
	require.Contains(t, string(kept), keyA)
}

func TestOpen_RejectsInvalidDirectory(t *testing.T) {
	t.Parallel()
	empty := t.TempDir()
	_, err := codec.Open(codec.Options{Dir: empty})
	require.ErrorContains(t, err, empty+" contains no keys; restore those that the fleet has used")
	_, err = codec.Open(codec.Options{Dir: filepath.Join(empty, "nowhere")})
	require.ErrorContains(t, err, "nowhere")
	_, err = codec.Open(codec.Options{Dir: keyDir(t, map[string]string{"a": keyA, "b": keyB}), Current: "c"})
	require.ErrorContains(t, err, `codec.current: "c" is not a key in `)
	require.ErrorContains(t, err, "which holds a, b")
	folder := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(folder, "old"), 0o700))
	_, err = codec.Open(codec.Options{Dir: folder})
	require.ErrorContains(t, err, filepath.Join(folder, "old")+": is not a file")
}

// Kubernetes mounts a Secret as symlinks into a "..data" directory, which it swaps on update.
func TestOpen_ReadsMountedSecret(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	version := filepath.Join(dir, "..2026_11_30")
	require.NoError(t, os.Mkdir(version, 0o700))
	writeKey(t, version, "a", keyA)
	require.NoError(t, os.Symlink("..2026_11_30", filepath.Join(dir, "..data")))
	require.NoError(t, os.Symlink(filepath.Join("..data", "a"), filepath.Join(dir, "a")))
	require.Equal(t, "a", open(t, codec.Options{Dir: dir}).Current())
}

// clock is a manually advanced clock.
type clock struct{ at time.Time }

func (c *clock) now() time.Time { return c.at }

func TestRing_ReloadsKeys(t *testing.T) {
	t.Parallel()
	dir := keyDir(t, map[string]string{"a": keyA})
	var log bytes.Buffer
	c := &clock{at: time.Unix(1, 0)}
	r := open(t, codec.Options{Dir: dir, Now: c.now, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	writeKey(t, dir, "b", keyB)
	other := encode(t, open(t, codec.Options{Dir: dir}))
	_, err := decode(r, other)
	require.ErrorContains(t, err, `"b"`, "reloads are rate-limited")
	c.at = c.at.Add(time.Second)
	_, err = decode(r, other)
	require.NoError(t, err, "an unknown key triggers a reload")

	require.Equal(t, "a", r.Current(), "it encrypts only once the directory has settled")
	c.at = c.at.Add(time.Second)
	require.Equal(t, "b", r.Current())

	writeKey(t, dir, "c", keyA)
	c.at = c.at.Add(time.Second)
	require.Equal(t, "b", r.Current())
	c.at = c.at.Add(time.Second)
	require.Equal(t, "c", r.Current(), "keys are reloaded periodically")

	writeKey(t, dir, "d", "broken-"+sentinel)
	for range 3 {
		c.at = c.at.Add(10 * time.Second)
		require.Equal(t, "c", r.Current(), "a failed reload keeps the keys")
	}
	require.Equal(t, 1, strings.Count(log.String(), "cannot reload"), "the error is logged once")
	require.Contains(t, log.String(), filepath.Join(dir, "d"))
	require.NotContains(t, log.String(), sentinel)
}

func TestFailureConverter_HidesMessageButNotType(t *testing.T) {
	t.Parallel()
	r := open(t, codec.Options{Dir: keyDir(t, map[string]string{"a": keyA})})
	var options client.Options
	r.Secure(&options)
	failure := options.FailureConverter.ErrorToFailure(temporal.NewApplicationError(sentinel, "Transient", sentinel))
	raw := failure.String()
	require.NotContains(t, raw, sentinel)
	require.Equal(t, "Transient", failure.GetApplicationFailureInfo().GetType())
	var app *temporal.ApplicationError
	require.ErrorAs(t, options.FailureConverter.FailureToError(failure), &app)
	require.Equal(t, sentinel, app.Message())
	var detail string
	require.NoError(t, app.Details(&detail))
	require.Equal(t, sentinel, detail)
}

func TestOpen_IgnoresAStrayFileButNeverStartsWithoutAKey(t *testing.T) {
	t.Parallel()
	dir := keyDir(t, map[string]string{"a": keyA})
	state := open(t, codec.Options{Dir: dir}).State()
	require.Equal(t, reload.Texts{[]byte("a")}, state.Record.Kept)
	options := codec.Options{Dir: dir, Memory: reload.Memory{state.Name: state.Record}}
	writeKey(t, dir, "a~", keyB)
	require.Equal(t, "a", open(t, options).Current())
	writeKey(t, dir, "a", "damaged")
	_, err := codec.Open(options)
	require.Error(t, err)
}
