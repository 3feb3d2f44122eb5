package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strconv"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

func machine(status, ip, port string) *computepb.Instance {
	return &computepb.Instance{
		Status: &status,
		NetworkInterfaces: []*computepb.NetworkInterface{{
			AccessConfigs: []*computepb.AccessConfig{{NatIP: &ip}},
		}},
		Metadata: &computepb.Metadata{Items: []*computepb.Items{{Key: proto.String(portKey), Value: &port}}},
	}
}

func TestEndpoints_SelectsRunningLoopbackInstances(t *testing.T) {
	t.Parallel()
	one := []netip.AddrPort{netip.MustParseAddrPort("127.32.0.1:3128")}
	for name, c := range map[string]struct {
		in   *computepb.Instance
		want []netip.AddrPort
	}{
		"running":           {machine("RUNNING", "127.32.0.1", "3128"), one},
		"staging":           {machine("STAGING", "127.32.0.1", "3128"), nil},
		"stopping":          {machine("STOPPING", "127.32.0.1", "3128"), nil},
		"no address":        {machine("RUNNING", "", "3128"), nil},
		"not loopback":      {machine("RUNNING", "198.18.0.2", "3128"), nil},
		"port zero":         {machine("RUNNING", "127.32.0.1", "0"), nil},
		"port out of range": {machine("RUNNING", "127.32.0.1", "65536"), nil},
		"no port":           {&computepb.Instance{Status: proto.String("RUNNING")}, nil},
	} {
		require.Equal(t, c.want, endpoints([]*computepb.Instance{c.in}), name)
	}
}

func TestAddress_IsUniqueLoopback(t *testing.T) {
	t.Parallel()
	require.Equal(t, "127.0.0.1", address("darwin", 7), "macOS has one loopback address")
	seen := map[string]bool{}
	for n := range uint64(62_500) {
		addr := address("linux", n)
		require.True(t, netip.MustParseAddr(addr).IsLoopback(), addr)
		seen[addr] = true
	}
	require.Len(t, seen, 62_500, "addresses must be unique")
}

func TestGuest_ProxiesWhileInstanceRuns(t *testing.T) {
	t.Parallel()
	target := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "through")
	}))
	defer target.Close()
	port, err := ports.Take()
	require.NoError(t, err)
	cloud := gcefake.New(gcefake.Options{})
	g := newGuests(cloud, io.Discard)
	text := strconv.Itoa(port)
	vm := cloud.Plant(gcefake.Place{Zone: "us-central1-a", Name: "vm"}, &computepb.Instance{
		Metadata: &computepb.Metadata{Items: []*computepb.Items{{Key: proto.String(portKey), Value: &text}}},
	})
	ctx, cancel := context.WithCancel(t.Context())
	g.reconcile(ctx, endpoints(cloud.Instances()))
	addr := net.JoinHostPort(externalIP(vm.Message()), text)
	client := target.Client()
	client.Transport.(*http.Transport).Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: addr})
	client.Transport.(*http.Transport).DisableKeepAlives = true
	get := func() error {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, target.URL, nil)
		require.NoError(t, err)
		res, err := client.Do(req)
		if err == nil {
			_ = res.Body.Close()
		}
		return err
	}
	require.NoError(t, get())
	vm.Vanish()
	g.reconcile(ctx, endpoints(cloud.Instances()))
	g.wg.Wait()
	require.Error(t, get())
	cancel()
}
