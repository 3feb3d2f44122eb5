package fleetview

import (
	"encoding/json"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func viewOf(proxies ...*v1.Proxy) *View {
	v := New(nil, Options{Logger: slog.New(slog.DiscardHandler), Clock: SystemClock{}})
	if proxies != nil {
		v.setListing(Listing{Proxies: proxies}, time.Now().Add(-time.Hour))
	}
	return v
}

func TestSave_KeepsEndpointsAndNoSecret(t *testing.T) {
	t.Parallel()
	ref := &v1.SecretRef{Name: "proxy", Key: "login"}
	serving := &v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: "a", UID: "1", Pool: "shop", Labels: map[string]string{"k": "v"}},
		Spec: v1.ProxySpec{
			Provider: "gcp", Port: 3128, AuthRef: ref, TLS: ref, CloudInit: v1.CloudInit{Inline: "s3cret"},
			Placement: v1.Placement{Region: "eu", Zone: "eu-1", Image: "https://s3cret@images.invalid"},
		},
		Status: v1.ProxyStatus{
			Phase: v1.PhaseRunning, IP: "192.0.2.1", EgressIP: "192.0.2.2", Healthy: new(true), LoginDigest: "cd",
			Certificate: v1.Certificate{SHA256: "ab"}, Conditions: []v1.Condition{{Message: "s3cret"}},
		},
	}
	held := new(*serving)
	held.Metadata.Name, held.Status.Held = "b", true
	placed := new(*serving)
	placed.Metadata.Name = "c"
	placed.Spec.Placement = v1.Placement{}
	placed.Status.Region = "us"
	placed.Status.Zone = "us-1"
	live := viewOf(serving, held, placed)
	text, err := json.Marshal(live.Save())
	require.NoError(t, err)
	require.NotContains(t, string(text), "s3cret")

	var saved Saved
	require.NoError(t, json.Unmarshal(text, &saved))
	next := viewOf()
	next.Restore(saved)
	want, _ := live.Current()
	got, ok := next.Current()
	require.True(t, ok)
	require.Equal(t, want.Endpoints(), got.Endpoints())
	require.Equal(t, ref, got.Proxies[0].LoginRef())
	require.Equal(t, "cd", got.Proxies[0].Status.LoginDigest, "it selects the login of an instance that predates an edit")
	require.True(t, got.Stale)
	require.GreaterOrEqual(t, got.Age, time.Hour, "a restart does not make it younger")
	require.False(t, next.Loaded())

	next.setListing(Listing{}, time.Now())
	next.Restore(saved)
	got, _ = next.Current()
	require.Empty(t, got.Proxies)
	require.True(t, next.Loaded())
}
