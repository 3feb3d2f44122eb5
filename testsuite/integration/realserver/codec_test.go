package realserver

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/api/fleet"
	httpapi "github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	inlineSentinel = "s3nt1nel-in-cloud-init"
	errorSentinel  = "s3nt1nel-in-an-error"
)

// keyDir is a directory of codec keys.
type keyDir string

func newKeyDir(t *testing.T, ids ...string) keyDir {
	dir := keyDir(t.TempDir())
	for _, id := range ids {
		dir.add(t, id)
	}
	return dir
}

func (d keyDir) add(t *testing.T, id string) {
	t.Helper()
	raw := make([]byte, 32)
	_, _ = rand.Read(raw)
	text := base64.StdEncoding.EncodeToString(raw) + "\n"
	require.NoError(t, os.WriteFile(filepath.Join(string(d), id), []byte(text), 0o600))
}

// subset copies the named keys to a new directory.
func (d keyDir) subset(t *testing.T, ids ...string) keyDir {
	t.Helper()
	part := keyDir(t.TempDir())
	for _, id := range ids {
		raw, err := os.ReadFile(filepath.Join(string(d), id))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(string(part), id), raw, 0o600))
	}
	return part
}

// newEncryptedFixture uses its own namespace, because encrypted memos would break the listings
// of other tests.
func newEncryptedFixture(t *testing.T, keys keyDir) *fixture {
	t.Helper()
	fx := newFixture(t, fastTiming())
	fx.isolate()
	fx.useKeys(keys)
	return fx
}

func (fx *fixture) useKeys(keys keyDir) { fx.connect(codec.Options{Dir: string(keys)}) }

// dumpServerData returns the proxy's description, listing and history, as both protobuf and
// JSON.
func (fx *fixture) dumpServerData() string {
	fx.t.Helper()
	fx.awaitVisibility()
	d := fx.describe()
	page, err := fx.temporal.ListWorkflow(fx.t.Context(), &workflowservice.ListWorkflowExecutionsRequest{})
	require.NoError(fx.t, err)
	var all bytes.Buffer
	for _, m := range []proto.Message{d, page, fx.history(d.WorkflowExecutionInfo.FirstRunId), fx.history("")} {
		raw, err := proto.Marshal(m) // raw payloads
		require.NoError(fx.t, err)
		text, err := protojson.Marshal(m) // payloads in base64
		require.NoError(fx.t, err)
		all.Write(raw)
		all.Write(text)
	}
	return all.String()
}

// storeSentinels puts both sentinels into history: it applies inline cloud-init, fails the
// create and then lets it succeed.
func (fx *fixture) storeSentinels() {
	fx.t.Helper()
	fx.backend.Before(providers.OpCreate, fake.FailingWith(providers.ErrPermanent, errorSentinel))
	secret := spec
	secret.CloudInit.Inline = "#cloud-config\n# " + inlineSentinel
	fx.apply("apply", secret)
	require.Eventually(fx.t, func() bool { return fx.get().Status.Phase == v1.PhaseBlocked }, waitFor, tick)
	c, _ := fx.get().Status.Condition(v1.ConditionProvisioned)
	require.Contains(fx.t, c.Message, errorSentinel, "readable with the key")
	require.Contains(fx.t, fx.timeline(), errorSentinel)
	fx.backend.Heal()
	fx.action("retry", proxy.UpdateRetry)
	fx.awaitRunning()
	requests := fx.backend.Requests()
	require.Contains(fx.t, string(requests[len(requests)-1].CloudInit), inlineSentinel, "the backend receives plain text")
}

func (fx *fixture) timeline() string {
	events, err := fx.Timeline(fx.t.Context(), "default", fx.name)
	require.NoError(fx.t, err)
	var b strings.Builder
	for _, ev := range events {
		b.WriteString(ev.Detail + "\n")
	}
	return b.String()
}

func TestCodec_EncryptsEverythingStored(t *testing.T) {
	keys := newKeyDir(t, "a")
	fx := newEncryptedFixture(t, keys)
	var out output.Log
	fx.log = log.NewStructuredLogger(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})))
	fx.useKeys(keys)
	fx.startWorker()
	fx.storeSentinels()

	stored := fx.dumpServerData()
	for _, hidden := range []string{inlineSentinel, errorSentinel, "#cloud-config", `"spec"`, "10.0.0."} {
		require.NotContains(t, stored, hidden)
	}
	require.Contains(t, stored, "binary/encrypted")
	require.NotContains(t, out.String(), inlineSentinel)
	require.NotEmpty(t, out.String())

	attributes := fx.describe().WorkflowExecutionInfo.SearchAttributes.IndexedFields
	require.Equal(t, `"Running"`, string(attributes["ProxyPhase"].Data), "search attributes are not encrypted")
	fx.requireReadable(true)
	fx.deleteAndVerify()
}

// requireReadable checks whether get, list and discovery can read the proxy.
func (fx *fixture) requireReadable(want bool) {
	fx.t.Helper()
	api := httptest.NewServer(httpapi.New(fx.Client, httpapi.Options{}).Handler())
	defer api.Close()
	resp, err := ownhttp.Client.Get(api.URL + "/v1/namespaces/default/proxies/" + fx.name)
	require.NoError(fx.t, err)
	require.NoError(fx.t, resp.Body.Close())
	require.Equal(fx.t, want, resp.StatusCode == http.StatusOK)
	if !want {
		fx.awaitVisibility()
		_, err := fx.List(fx.t.Context(), "")
		require.ErrorContains(fx.t, err, "encrypted with key")
		return
	}
	require.Eventually(fx.t, func() bool {
		list, err := fx.List(fx.t.Context(), "")
		if err != nil || len(list) != 1 {
			return false
		}
		_, usable := v1.EndpointOf(list[0])
		return usable && list[0].Metadata.Name == fx.name
	}, waitFor, tick)
}

// This is the control for TestCodec_EncryptsEverythingStored.
func TestCodec_DisabledStoresPlainText(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	fx.storeSentinels()
	stored := fx.dumpServerData()
	for _, text := range []string{inlineSentinel, errorSentinel, "#cloud-config", `"spec"`} {
		require.Contains(t, stored, text)
	}
	require.NotContains(t, stored, "binary/encrypted")
	fx.deleteAndVerify()
}

func TestSecretRef_StoresOnlyDigest(t *testing.T) {
	const content = "#cloud-config\n# s3nt1nel-by-reference"
	fx := newFixture(t, fastTiming())
	fx.getenv = func(name string) string { return map[string]string{"EGRESSFLEET_SECRET_INIT_USER_DATA": content}[name] }
	fx.startWorker()
	secret := spec
	secret.CloudInit.SecretRef = &v1.SecretRef{Name: "init", Key: "user-data"}
	fx.apply("apply", secret)
	fx.awaitRunning()
	require.Equal(t, content, string(fx.backend.Requests()[0].CloudInit))
	stored := fx.dumpServerData()
	require.NotContains(t, stored, "s3nt1nel-by-reference")
	require.Contains(t, stored, v1.Digest([]byte(content)))
	fx.deleteAndVerify()
}

func TestCodec_EndpointServesTemporalCLI(t *testing.T) {
	const token = "a-token-of-this-test"
	fx := newEncryptedFixture(t, newKeyDir(t, "a"))
	fx.startWorker()
	fx.storeSentinels()
	sum := sha256.Sum256([]byte(token))
	tokens := filepath.Join(t.TempDir(), "tokens")
	require.NoError(t, os.WriteFile(tokens, []byte(hex.EncodeToString(sum[:])+"\n"), 0o600))
	endpoint, err := fx.keys.Endpoint(codec.EndpointOptions{TokensFile: tokens})
	require.NoError(t, err)
	api := httptest.NewServer(httpapi.New(fx.Client, httpapi.Options{Codec: endpoint}).Handler())
	defer api.Close()

	show := func(args ...string) (string, error) {
		args = append([]string{
			"workflow", "show", "--workflow-id", fx.id(), "--namespace", fx.namespace,
			"--address", server.Address, "--output", "json",
		}, args...)
		out, err := exec.CommandContext(t.Context(), server.CLI, args...).CombinedOutput()
		return string(out), err
	}
	out, err := show()
	require.NoError(t, err, out)
	require.NotContains(t, decodeHistory(t, out), inlineSentinel)
	out, err = show("--codec-endpoint", api.URL+"/codec", "--codec-auth", "Bearer "+token)
	require.NoError(t, err, out)
	require.Contains(t, decodeHistory(t, out), inlineSentinel)
	require.Contains(t, decodeHistory(t, out), errorSentinel)
	// With a bad token, the command retries until it times out.
	out, err = show("--codec-endpoint", api.URL+"/codec", "--codec-auth", "Bearer nonsense", "--command-timeout", "1s")
	require.Error(t, err)
	require.NotContains(t, out, "eventId")
	resp, err := ownhttp.Client.Post(api.URL+"/codec/decode", "application/json", strings.NewReader(`{"payloads": []}`))
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusUnauthorized, resp.StatusCode)
	fx.deleteAndVerify()
}

// decodeHistory decodes the base64 payloads of an exported history.
func decodeHistory(t *testing.T, exported string) string {
	t.Helper()
	h, err := client.HistoryFromJSON(strings.NewReader(exported), client.HistoryJSONOptions{})
	require.NoError(t, err)
	raw, err := proto.Marshal(h)
	require.NoError(t, err)
	return string(raw)
}

func TestCodec_ReadsAfterKeyRotation(t *testing.T) {
	keys := newKeyDir(t, "2026-01")
	fx := newEncryptedFixture(t, keys)
	stop := fx.startWorker()
	fx.storeSentinels()
	stop()
	keys.add(t, "2026-02")
	fx.useKeys(keys)
	fx.startWorker()
	labelled := fx.get()
	labelled.Metadata.Labels = map[string]string{"team": "a"}
	_, _, err := fx.Apply(t.Context(), labelled, fleet.Request{ID: "label"})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"team": "a"}, fx.get().Metadata.Labels)
	stored := fx.dumpServerData()
	require.Contains(t, stored, "2026-01")
	require.Contains(t, stored, "2026-02")
	require.Len(t, fx.backend.Instances(), 1)
	fx.requireReadable(true)
	fx.deleteAndVerify() // also replays with both keys
}

func TestCodec_ReadsEarlierPlainText(t *testing.T) {
	fx := newEncryptedFixture(t, "")
	stop := fx.startWorker()
	fx.storeSentinels()
	stop()
	fx.useKeys(newKeyDir(t, "a"))
	fx.startWorker()
	fx.requireReadable(true)
	_, err := fx.Retry(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	require.Contains(t, fx.dumpServerData(), "binary/encrypted")
	fx.deleteAndVerify()
}

func TestCodec_MissingKeyStallsWithoutFailing(t *testing.T) {
	for name, without := range map[string]func(*testing.T, keyDir) keyDir{
		"another key": func(t *testing.T, all keyDir) keyDir { return all.subset(t, "b") },
		"no keys":     func(*testing.T, keyDir) keyDir { return "" },
	} {
		t.Run(name, func(t *testing.T) {
			all := newKeyDir(t, "a", "b")
			fx := newEncryptedFixture(t, all.subset(t, "a"))
			stop := fx.startWorker()
			fx.storeSentinels()
			stop()

			fx.useKeys(without(t, all))
			stop = fx.startWorker()
			fx.signal(proxy.SignalHint, proxy.Hint{Reason: "test"})
			require.Eventually(t, func() bool { return fx.describe().GetPendingWorkflowTask().GetAttempt() > 1 }, waitFor, tick)
			require.Contains(t, fx.taskFailure(), `encrypted with key "a", which this process does not have`)
			require.Equal(t, enums.WORKFLOW_EXECUTION_STATUS_RUNNING, fx.describe().WorkflowExecutionInfo.Status)
			_, err := fx.Get(t.Context(), "default", fx.name)
			require.ErrorContains(t, err, `key "a"`)
			fx.requireReadable(false)
			stop()

			fx.useKeys(all)
			fx.startWorker()
			fx.requireReadable(true)
			require.Len(t, fx.backend.Instances(), 1)
			fx.deleteAndVerify()
		})
	}
}

// Follows the documented procedure for retiring a key.
func TestCodec_OldKeyCanBeRemoved(t *testing.T) {
	keys := newKeyDir(t, "2026-01")
	fx := newEncryptedFixture(t, keys)
	stop := fx.startWorker()
	fx.storeSentinels()
	stop()
	keys.add(t, "2026-02")
	fx.useKeys(keys)
	stop = fx.startWorker()
	require.Equal(t, "2026-01", fx.memoKey())
	old := fx.runID()
	fx.signal(proxy.SignalHint, proxy.Hint{Renew: true})
	require.Eventually(t, func() bool { return fx.runID() != old }, waitFor, tick)
	fx.awaitRunning() // until its first task, the new run has a copy of the old memo
	require.Equal(t, "2026-02", fx.memoKey(), "the new run rewrites the memo")
	stop()

	fx.useKeys(keys.subset(t, "2026-02"))
	fx.startWorker()
	fx.requireReadable(true)
	_, err := fx.Retry(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	_, err = fx.Delete(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	require.NoError(t, fx.WaitGone(t.Context(), "default", fx.name))
	require.Empty(t, fx.backend.Instances())
	fx.useKeys(keys) // replaying the first run needs the old key
	fx.replay(fx.id())
}

func (fx *fixture) memoKey() string {
	memo := fx.describe().WorkflowExecutionInfo.Memo.Fields[proxy.MemoProxy]
	return string(memo.Metadata["encryption-key-id"])
}

// taskFailure returns the message of the latest failed workflow task.
func (fx *fixture) taskFailure() (text string) {
	for _, ev := range fx.history("").Events {
		if a := ev.GetWorkflowTaskFailedEventAttributes(); a != nil {
			text = fx.keys.FailureConverter().FailureToError(a.Failure).Error()
		}
	}
	return text
}

// A client may get a new key before the workers do.
func TestCodec_KeepsSignalWithUnknownKey(t *testing.T) {
	all := newKeyDir(t, "a", "b")
	fx := newEncryptedFixture(t, all.subset(t, "a"))
	stop := fx.startWorker()
	fx.storeSentinels()
	early := newClient(t, fx, all)
	require.NoError(t, early.SignalWorkflow(t.Context(), fx.id(), "",
		proxy.SignalDelete, proxy.ReasonInput{Reason: "early"}))
	require.Eventually(t, func() bool { return fx.describe().GetPendingWorkflowTask().GetAttempt() > 1 }, waitFor, tick)
	require.Contains(t, fx.taskFailure(), `key "b"`)
	stop()
	fx.useKeys(all)
	fx.startWorker()
	fx.awaitDeleted()
}

func newClient(t *testing.T, fx *fixture, keys keyDir) client.Client {
	t.Helper()
	ring, err := codec.Open(codec.Options{Dir: string(keys)})
	require.NoError(t, err)
	options := client.Options{Namespace: fx.namespace, Logger: fx.log}
	ring.Secure(&options)
	c, err := client.NewClientFromExistingWithContext(context.WithoutCancel(t.Context()), fx.temporal, options)
	require.NoError(t, err)
	return c
}
