package providerkit

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func requireClass(t *testing.T, want providers.Class, err error) {
	t.Helper()
	got, ok := ExplicitClass(err)
	require.True(t, ok, "%v has no class", err)
	require.Equal(t, want, got)
}

func TestExplicitClass_ReturnsOutermostClass(t *testing.T) {
	err := fmt.Errorf("create: %w", Quotaf("disk: %w", io.EOF))
	require.EqualError(t, err, "create: disk: EOF")
	require.ErrorIs(t, err, io.EOF)
	requireClass(t, providers.ErrQuotaExceeded, err)
	requireClass(t, providers.ErrTransient, Transientf("retry: %w", err))
	_, ok := ExplicitClass(io.EOF)
	require.False(t, ok)
}

func TestReporter_LogsOutcomeAndWrapsError(t *testing.T) {
	var logs strings.Builder
	handler := slog.NewTextHandler(&logs, &slog.HandlerOptions{Level: providers.LevelOutcome})
	ctx := providers.WithLogger(t.Context(), slog.New(handler))
	r := Reporter{Type: "toy", Name: "eu"}

	r.Success(ctx, providers.OpCreate, "toy/a", slog.Int("attempt", 2))
	require.Contains(t, logs.String(), `level=DEBUG msg="toy create" provider=eu providerID=toy/a attempt=2`)

	err := r.Fail(ctx, providers.ErrNotFound, providers.OpGet, "toy/a", io.EOF)
	require.Equal(t, providers.Wrap(providers.ErrNotFound, providers.OpGet, "eu", "toy/a", io.EOF), err)
	require.Contains(t, logs.String(), `msg="toy get failed" provider=eu providerID=toy/a class=NotFound error=EOF`)
}

func TestParseID_MatchesPattern(t *testing.T) {
	const pattern = "hosts/<host>/<name>"
	values, err := ParseID(pattern, "hosts/a/proxy-1")
	require.NoError(t, err)
	require.Equal(t, []string{"a", "proxy-1"}, values)

	for _, id := range []string{
		"", pattern, "hosts/a", "hosts/a/", "hosts/a/b/c", "zones/a/b", "hosts/../b", "hosts/A/b", "hosts/a/b\n",
		"hosts/a/" + strings.Repeat("b", 64),
	} {
		_, err := ParseID(pattern, id)
		require.ErrorContains(t, err, fmt.Sprintf("%q is not of the form %s", id, pattern))
		requireClass(t, providers.ErrPermanent, err)
	}
}

func TestCheckNames_RequiresDNSLabels(t *testing.T) {
	require.NoError(t, CheckNames("eu-1", "prod"))
	require.ErrorContains(t, CheckNames("eu-", "prod"), `name: "eu-"`)
	require.ErrorContains(t, CheckNames("eu", ""), `installation: ""`)
}

func TestCheckRequest_NamesInvalidField(t *testing.T) {
	require.NoError(t, CheckRequest(providers.CreateRequest{Name: "a", UID: "u", Port: 65535}))
	for want, req := range map[string]providers.CreateRequest{
		`name: "A"`:        {Name: "A", UID: "u", Port: 1},
		`uid: ""`:          {Name: "a", Port: 1},
		"spec.port: 0":     {Name: "a", UID: "u"},
		"spec.port: 65536": {Name: "a", UID: "u", Port: 65536},
		providers.MarkUID:  {Name: "a", UID: "u", Port: 1, Labels: map[string]string{providers.MarkUID: "x"}},
	} {
		err := CheckRequest(req)
		require.ErrorContains(t, err, want)
		requireClass(t, providers.ErrPermanent, err)
	}
}

func TestCheckOwner_RejectsForeignAndUnmanagedInstances(t *testing.T) {
	req := providers.CreateRequest{UID: "u", Installation: "prod"}
	owner := providers.Holder{UID: "u", Installation: "prod"}
	require.NoError(t, CheckOwner(req, owner, true))
	for found, managed := range map[providers.Holder]bool{
		owner: false, {UID: "other", Installation: "prod"}: true, {UID: "u", Installation: "other"}: true,
	} {
		err := CheckOwner(req, found, managed)
		requireClass(t, providers.ErrPermanent, err)
		var foreign *providers.ForeignError
		require.ErrorAs(t, err, &foreign)
		require.Equal(t, providers.ForeignError{Found: found, Wanted: owner}, *foreign)
	}
}
