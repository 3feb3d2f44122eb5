package fleet

import (
	"context"
	"errors"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Hint prompts a proxy to observe its instance. It is harmless if the proxy was recreated, and a
// deleted proxy is not an error.
func (c *Client) Hint(ctx context.Context, p v1.Proxy, h proxy.Hint) error {
	return c.signal(ctx, p, proxy.SignalHint, h)
}

// Report signals a health verdict. A deleted proxy is not an error.
func (c *Client) Report(ctx context.Context, p v1.Proxy, r proxy.HealthReport) error {
	r.IP = p.Status.IP
	r.Of = proxy.IdentityOf(p)
	r.Initial = p.Status.AwaitingProbe
	return c.signal(ctx, p, proxy.SignalHealth, r)
}

// ReportOpenProxy signals the result of an open-proxy check. A deleted proxy is not an error.
func (c *Client) ReportOpenProxy(ctx context.Context, p v1.Proxy, r proxy.OpenProxyReport) error {
	r.IP = p.Status.IP
	return c.signal(ctx, p, proxy.SignalOpenProxy, r)
}

// ExtendDrain signals that a response still flows through the instance of a draining member. The workflow decides
// whether that extends the drain, and by how much. A deleted proxy is not an error.
func (c *Client) ExtendDrain(ctx context.Context, p v1.Proxy) error {
	return c.signal(ctx, p, proxy.SignalExtendDrain, proxy.IdentityOf(p))
}

func (c *Client) signal(ctx context.Context, p v1.Proxy, name string, arg any) error {
	id := proxy.WorkflowID(p.Metadata.Namespace, p.Metadata.Name)
	err := temporalerr.Translate(c.temporal.SignalWorkflow(ctx, id, "", name, arg))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
