package cli

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

func (*fakeFleet) Bans(context.Context, int64) (feedbackmsg.Snapshot, error) {
	return feedbackmsg.Snapshot{}, nil
}

// bannedFleet has a ban of the Pool's address, one of a list entry, and keys that are not bans.
type bannedFleet struct {
	*fakeFleet
	err error
}

func (f bannedFleet) Bans(context.Context, int64) (feedbackmsg.Snapshot, error) {
	until := noon.Add(time.Hour).Unix()
	return feedbackmsg.Snapshot{Bans: map[string]map[string]int64{
		"shop\x1b[2J.test": {"10.0.0.1": until}, "list.test": {"static-ab": until},
		"hidden.test": {"session@1": until, "10.0.0.1": noon.Unix()},
	}}, f.err
}

func TestBans_AppearInCommands(t *testing.T) {
	t.Parallel()
	for line, listsEntries := range map[string]bool{
		"get bans": true, "get bans --pool shop": false, "describe shop-1": false, "describe pool shop": false,
		"explain shop-1": false,
	} {
		out, errOut, code := runLine(t, bannedFleet{fakeFleet: fleetWithPool()}, line)
		require.Zero(t, code, errOut)
		require.Regexp(t, `shop.*2J\.test`, out, line)
		require.NotContains(t, out, "\x1b", line)
		require.NotContains(t, out, "hidden.test", line)
		if listsEntries {
			require.Contains(t, out, "list.test", line)
		} else {
			require.NotContains(t, out, "list.test", line)
		}
	}
}

func TestBans_UnreadableListIsReported(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]int{"get bans": exitUnavailable, "describe shop-1": 0} {
		_, errOut, code := runLine(t, bannedFleet{fleetWithPool(), fleet.ErrUnavailable}, line)
		require.Equal(t, want, code, line)
		require.Contains(t, errOut, "the bans could not be read", line)
	}
}

func TestGetBans_PrefersProxyOfThatName(t *testing.T) {
	t.Parallel()
	f := bannedFleet{fakeFleet: fleetWithPool("bans")}
	out, errOut, _ := runLine(t, f, "get bans")
	require.Regexp(t, `^NAME .*\nbans `, out)
	require.Contains(t, errOut, "get bans/")
	out, _, _ = runLine(t, f, "get bans/")
	require.Contains(t, out, "list.test")
}

func TestUnban_LiftsBanOfGateway(t *testing.T) {
	t.Parallel()
	box := feedback.New(nil, feedback.Options{Logger: slog.New(slog.DiscardHandler), Clock: fleetview.SystemClock{}})
	box.BanStatic("static-ab", "shop.test")
	box.BanStatic("static-cd", "shop.test")
	gateway := httptest.NewServer(server.NewReportHandler(box, server.Options{}))
	t.Cleanup(gateway.Close)
	api := " --api " + gateway.URL
	_, _, code := runLine(t, nil, "unban shop.test --exit="+api)
	require.Equal(t, exitUsage, code)
	out, errOut, code := runLine(t, nil, "unban shop.test --exit static-ab"+api)
	require.Zero(t, code, errOut)
	require.Equal(t, "lifted the ban of static-ab for shop.test\n", out)
	_, _, code = runLine(t, nil, "unban shop.test --exit static-ab"+api)
	require.Equal(t, exitNotFound, code)
	out, _, _ = runLine(t, nil, "get bans"+api)
	require.Regexp(t, `^SITE .*\nshop.test +static-cd .*\n$`, out)
}
