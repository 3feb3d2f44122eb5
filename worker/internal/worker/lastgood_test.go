package worker_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/testsuite/harness/filetime"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
	"github.com/egressfleet/egressfleet/worker/internal/worker"
)

// everyFile is a worker whose settings name every kind of file.
type everyFile struct {
	t   *testing.T
	dir string
}

func newEveryFile(t *testing.T) everyFile {
	f := everyFile{t: t, dir: t.TempDir()}
	certificate, key, err := ca.Generate(nil, time.Now())
	require.NoError(t, err)
	_, signing, err := botauth.GenerateKey()
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(f.path("keys"), 0o700))
	require.NoError(t, os.Rename(upstreamsFile(t), f.path("list")))
	f.write("keys/a", strings.Repeat("A", 43)+"=")
	f.write("codec-tokens", strings.Repeat("0", 64))
	f.write("ca.pem", string(certificate)+string(key))
	f.write("tls.pem", string(certificate)+string(key))
	f.write("sites.pem", string(certificate))
	f.write("signing.pem", string(signing))
	f.write("providers.yaml", "providers: [{name: a, type: local, local: {dir: $DIR/instances}}]")
	f.write("tokens.yaml", adminTokens("owner", "crawler"))
	f.write("worker.yaml", everyFileSettings)
	return f
}

const everyFileSettings = `installation: test
providersFile: $DIR/providers.yaml
codec: {keys: $DIR/keys, tokensFile: $DIR/codec-tokens}
api: {tokensFile: $DIR/tokens.yaml, tls: {certificate: $DIR/tls.pem, key: $DIR/tls.pem}}
gateway:
  upstreamsFile: $DIR/list
  wakeTimeout: 1s
  sources: 127.0.0.0/8=crawler
  budgets: [{token: crawler, bytes: 1GB, per: day}]
  identity: {keys: $DIR/signing.pem}
  intercept: {certificate: $DIR/ca.pem, key: $DIR/ca.pem, siteCA: $DIR/sites.pem}
`

func adminTokens(names ...string) string {
	text := "tokens:\n"
	for _, name := range names {
		text += fmt.Sprintf("- {name: %s, scopes: admin, sha256: %x}\n", name, sha256.Sum256([]byte(name)))
	}
	return text
}

func (f everyFile) path(name string) string { return filepath.Join(f.dir, name) }

// write makes an edit that has long settled. Without its $, the placeholder could occur in the base64 of a key.
func (f everyFile) write(name, text string) {
	filetime.Write(f.t, f.path(name), strings.ReplaceAll(text, "$DIR", f.dir), time.Now().Add(-time.Hour))
}

// run starts the worker, calls use with the address of its gateway, and stops it.
func (f everyFile) run(use func(gateway string)) error {
	ctx, stop := context.WithCancel(f.t.Context())
	defer stop()
	cmd := worker.NewCommand(func(ctx context.Context, cfg config.Config, opts worker.Options) error {
		opts.Factories = localOnly()
		opts.Environment = emptyEnv()
		opts.Up = func(a worker.Addresses) {
			defer stop()
			use(a.Gateway)
		}
		return worker.Run(ctx, cfg, opts)
	})
	cmd.SetErr(new(output.Log))
	cmd.SetArgs([]string{
		"--config", f.path("worker.yaml"), "--role=api,gateway", "--gateway-state-dir", f.path("state"), "--api-port=0",
		"--gateway-port=0", "--metrics-port=0", "--echo-port=0", "--temporal-port", strconv.Itoa(serve(f.t, &fakeTemporal{})),
	})
	return cmd.ExecuteContext(ctx)
}

func statusOf(t *testing.T, address string) string {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/v1/status", nil)
	require.NoError(t, err)
	req.Header.Set("Authorization", "Bearer owner")
	resp, err := ownhttp.Client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(text)
}

func TestStart_BearsTheFaultOfAFileThatHasWorked(t *testing.T) {
	t.Parallel()
	const broken = "broken: ["
	// Each stop waits seconds to give the fake Temporal its usage. t.Parallel would run only one case for each core.
	var cases sync.WaitGroup
	defer cases.Wait()
	for want, c := range map[string]struct{ file, text string }{
		"edited settings file cannot be used":  {"worker.yaml", broken},
		"not applied: api.tokensFile. Error":   {"worker.yaml", strings.Replace(everyFileSettings, "tokens.y", "tokns.y", 1)},
		"edited tokens file cannot be used":    {"tokens.yaml", adminTokens("owner", "crawler") + broken},
		"1 of its 2 previous tokens":           {"tokens.yaml", adminTokens("owner") + broken},
		"Clients in 127.0.0.0/8 are refused":   {"tokens.yaml", adminTokens("owner")},
		"so tls-intercept is refused":          {"ca.pem", broken},
		"only the system's roots verify sites": {"sites.pem", broken},
		"so requests are not signed":           {"signing.pem", broken},
		"every handshake on its port fails":    {"tls.pem", broken},
		"list of upstreams cannot be loaded":   {"list", broken},
		"encryption keys cannot be used":       {"keys/a~", broken},
		"codec server refuses every request":   {"codec-tokens", broken},
	} {
		test := func(t *testing.T) {
			f := newEveryFile(t)
			require.NoError(t, f.run(func(string) {}))
			f.write(c.file, c.text)
			require.NoError(t, f.run(func(string) {}))
			require.NoError(t, f.run(func(address string) {
				require.Contains(t, statusOf(t, address), want)
				require.Equal(t, c.file != "list", proxyStatus(t, "http://any:owner@"+address, nil) == http.StatusOK)
			}))

			require.NoError(t, os.RemoveAll(f.path("state")))
			require.Equal(t, 2, worker.ExitCode(new(output.Log), f.run(func(string) {})), "at a first start")
		}
		cases.Go(func() { t.Run(want, test) })
	}
}

func TestStatus_ShowsWhyAStartFailedUntilThoseSettingsChange(t *testing.T) {
	t.Parallel()
	f := newEveryFile(t)
	require.NoError(t, f.run(func(string) {}))
	misspelt := strings.Replace(everyFileSettings, "tokens.y", "tokns.y", 1)
	f.write("worker.yaml", misspelt)
	require.NoError(t, f.run(func(address string) {
		require.Contains(t, statusOf(t, address), "tokns.yaml: no such file")

		f.write("worker.yaml", misspelt+"  siteRate: 5\n  sites: [{match: shop.example, deny: true}]\n")
		require.Eventually(t, func() bool {
			return strings.Contains(statusOf(t, address), `"deniedSites":1`)
		}, time.Minute, 50*time.Millisecond)
		require.Contains(t, statusOf(t, address), "tokns.yaml: no such file")

		f.write("worker.yaml", strings.Replace(everyFileSettings, "tokens.y", "other.y", 1))
		require.Eventually(t, func() bool {
			return strings.Contains(statusOf(t, address), "only at a start: api.tokensFile")
		}, time.Minute, 50*time.Millisecond)
	}))
}

func TestStart_RemembersNoPrivateKeyOutsideAFleetFolder(t *testing.T) {
	t.Parallel()
	f := newEveryFile(t)
	require.NoError(t, f.run(func(string) {}))
	memory, err := reload.LoadMemory(f.path("state/" + reload.MemoryFile))
	require.NoError(t, err)
	require.Contains(t, memory, "certificate of api.tls")
	for name, record := range memory {
		require.NotContains(t, string(bytes.Join(record.Kept, nil)), "PRIVATE", name)
	}
}
