package fleet

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"go.temporal.io/api/workflowservice/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// servingQuery matches the phases in which a proxy may be serving.
func servingQuery() string {
	return fmt.Sprintf("%s AND ProxyPhase IN ('%s', '%s')", OpenRuns(""), v1.PhaseRunning, v1.PhaseBlocked)
}

// nameRange identifies a page by sort keys, so that any worker can resolve it.
type nameRange struct {
	From string `json:"from,omitempty"` // inclusive; empty for no bound
	To   string `json:"to,omitempty"`   // exclusive; empty for no bound
}

// rangePrefix distinguishes an encoded nameRange from a Visibility page token.
const rangePrefix = "names:"

func (p nameRange) encode() []byte {
	raw, _ := json.Marshal(p) //nolint:errchkjson // two strings
	return append([]byte(rangePrefix), raw...)
}

// parseRange decodes a token from Pages. Older workers planned rounds with Visibility tokens.
func parseRange(token []byte) (p nameRange, ok bool) {
	raw, ok := bytes.CutPrefix(token, []byte(rangePrefix))
	return p, ok && json.Unmarshal(raw, &p) == nil
}

func (p nameRange) contains(candidate v1.Proxy) bool {
	key := sortKey(candidate)
	return key >= p.From && (p.To == "" || key < p.To)
}

// sortKey orders like visibility.Compare, because the separator sorts before any name.
func sortKey(p v1.Proxy) string { return p.Metadata.Namespace + "\x00" + p.Metadata.Name }

// Pages splits the serving proxies into pages of the given size and returns their tokens.
func (c *Client) Pages(ctx context.Context, size int) (pages [][]byte, err error) {
	var from string
	n := 0
	err = c.eachServing(ctx, func(p v1.Proxy) {
		if n == size {
			to := sortKey(p)
			pages, from, n = append(pages, nameRange{from, to}.encode()), to, 0
		}
		n++
	})
	if n > 0 {
		pages = append(pages, nameRange{From: from}.encode())
	}
	return pages, err
}

// Page returns the serving proxies of one page, skipping undecodable ones.
func (c *Client) Page(ctx context.Context, size int, token []byte) (proxies []v1.Proxy, err error) {
	bounds, ok := parseRange(token)
	if !ok {
		return c.legacyPage(ctx, size, token)
	}
	err = c.eachServing(ctx, func(p v1.Proxy) {
		if bounds.contains(p) {
			proxies = append(proxies, p)
		}
	})
	return proxies, err
}

// eachServing visits the serving proxies in order. If the cache fails, for example on a missing
// codec key, it lists the decodable proxies directly.
func (c *Client) eachServing(ctx context.Context, visit func(v1.Proxy)) error {
	listing, err := c.Follow(ctx)
	if err != nil {
		all, err := c.allShown(ctx, servingQuery())
		if err != nil {
			return err
		}
		listing = LivingOf(SortUnique(all), 0)
	}
	for _, p := range listing.Proxies {
		if p.Status.Serving() {
			visit(*p)
		}
	}
	return nil
}

// legacyPage reads a page by its Visibility token.
func (c *Client) legacyPage(ctx context.Context, size int, token []byte) (proxies []v1.Proxy, err error) {
	page, err := c.ListPage(ctx, servingQuery(), size, token)
	if err != nil {
		return nil, err
	}
	for _, info := range page.GetExecutions() {
		if p, err := c.Proxy(info); err == nil && p.Status.Serving() {
			proxies = append(proxies, p)
		}
	}
	return proxies, nil
}

// Busy counts a provider's proxies that are pending, provisioning or replacing. It is eventually
// consistent.
func (c *Client) Busy(ctx context.Context, provider string) (int, error) {
	if !v1.IsName(provider) {
		return 0, &v1.FieldError{Field: "provider", Value: provider, Problem: "is not a DNS label"}
	}
	n, err := c.temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{
		Query: fmt.Sprintf("%s AND ProxyProvider = '%s' AND ProxyPhase IN ('%s', '%s', '%s')", OpenRuns(""), provider,
			v1.PhasePending, v1.PhaseProvisioning, v1.PhaseReplacing),
	})
	return int(n.GetCount()), Translate(err)
}

// Report signals a health verdict. A deleted proxy is not an error.
func (c *Client) Report(ctx context.Context, p v1.Proxy, r proxy.HealthReport) error {
	r.IP, r.Of, r.Initial = p.Status.IP, proxy.SubjectOf(p), p.Status.AwaitingProbe
	return c.signal(ctx, p, proxy.SignalHealth, r)
}

// ReportOpenProxy signals the result of an open-proxy check. A deleted proxy is not an error.
func (c *Client) ReportOpenProxy(ctx context.Context, p v1.Proxy, r proxy.OpenProxyReport) error {
	r.IP = p.Status.IP
	return c.signal(ctx, p, proxy.SignalOpenProxy, r)
}

func (c *Client) signal(ctx context.Context, p v1.Proxy, name string, arg any) error {
	id := proxy.WorkflowID(p.Metadata.Namespace, p.Metadata.Name)
	err := Translate(c.temporal.SignalWorkflow(ctx, id, "", name, arg))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
