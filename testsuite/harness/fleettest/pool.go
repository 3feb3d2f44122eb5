package fleettest

import (
	"net/http"
	"slices"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// ShopPath is the API path of the Pool shop, which the functions of this file act on.
const ShopPath = "/v1/namespaces/default/pools/shop"

// ShopPool returns a Pool of local proxies.
func ShopPool(replicas, port int) v1.Pool {
	return v1.Pool{Kind: v1.KindPool, Spec: v1.PoolSpec{
		Replicas: &replicas, Rollout: v1.Rollout{MaxSurge: "50%"},
		Template: v1.PoolTemplate{Spec: v1.ProxySpec{Provider: "local", Port: port, DrainTimeout: "15s"}},
	}}
}

// ChangeShop sends a request to a path below ShopPath, and requires that it is accepted.
func (e *Env) ChangeShop(method, path string, body any) {
	e.T.Helper()
	status, response := e.Call(method, ShopPath+path, body)
	require.Contains(e.T, []int{http.StatusOK, http.StatusAccepted}, status, "%s", response)
}

// WaitSettled returns the members' sorted exits, once the old instances are gone.
func (e *Env) WaitSettled(replicas int) (exits []string) {
	e.T.Helper()
	e.Worker.WaitUntil(func() bool {
		var p v1.Pool
		if !e.GetJSON(ShopPath, &p) || !p.Settled() || p.Status.DeletingReplicas > 0 {
			return false
		}
		exits = nil
		for _, member := range e.List() {
			exits = append(exits, member.Status.EgressIP)
		}
		return len(exits) == replicas && !slices.Contains(exits, "") && len(e.Instances()) == replicas
	})
	slices.Sort(exits)
	return exits
}

// WaitMembers waits until the Pool shop has exactly n members, all in discovery, and returns
// their names.
func (e *Env) WaitMembers(n int) (names []string) {
	e.T.Helper()
	Eventually(e.T, func() bool {
		names = nil
		all := e.List()
		for _, p := range all {
			if _, ready := v1.EndpointOf(p); ready && p.Metadata.Pool == "shop" {
				names = append(names, p.Metadata.Name)
			}
		}
		return len(names) == n && len(all) == n
	})
	return names
}
