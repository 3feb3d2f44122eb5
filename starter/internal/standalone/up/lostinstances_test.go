package up

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestIsLost_NeedsTheWordOfTheProxysBackend(t *testing.T) {
	t.Parallel()
	found := findings{at: time.Now(), existing: inventory.Listing{
		Backends: []inventory.Backend{
			{Backend: statedir.Backend{Name: "cloud", Current: true}},
			{Backend: statedir.Backend{Name: "silent", Current: true}, Err: errors.New("timeout")},
			{Backend: statedir.Backend{Name: "removed"}},
		},
		Resources: []inventory.Resource{
			{Instance: providers.Instance{ID: "running", State: providers.StateRunning}},
			{Instance: providers.Instance{ID: "stopped", State: providers.StateStopped}},
		},
	}}
	for name, row := range map[string]struct {
		change func(*v1.Proxy)
		want   bool
	}{
		"gone":             {func(*v1.Proxy) {}, true},
		"stopped":          {func(p *v1.Proxy) { p.Status.ProviderID = "stopped" }, true},
		"running":          {func(p *v1.Proxy) { p.Status.ProviderID = "running" }, false},
		"replaced since":   {func(p *v1.Proxy) { p.Status.Since = found.at.Add(time.Second) }, false},
		"not offered":      {func(p *v1.Proxy) { p.Status.Healthy = new(false) }, false},
		"no answer":        {func(p *v1.Proxy) { p.Spec.Provider = "silent" }, false},
		"removed provider": {func(p *v1.Proxy) { p.Spec.Provider = "removed" }, false},
	} {
		p := v1.Proxy{
			Spec:   v1.ProxySpec{Provider: "cloud"},
			Status: v1.ProxyStatus{Phase: v1.PhaseRunning, ProviderID: "gone", IP: "192.0.2.1", Since: found.at.Add(-time.Hour)},
		}
		row.change(&p)
		assert.Equal(t, row.want, found.isLost(p), name)
	}
}
