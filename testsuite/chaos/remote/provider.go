package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"

	"github.com/egressfleet/egressfleet/providers"
)

var (
	_ providers.Provider    = (*Provider)(nil)
	_ providers.Inventorier = (*Provider)(nil)
)

// maxIdleConns matches the number of concurrent calls.
const maxIdleConns = 200

// Provider calls a backend behind a Unix socket. It is safe for concurrent use.
type Provider struct {
	name string
	http *http.Client
}

// New returns a provider with the given name. It connects on first use.
func New(name, socket string) *Provider {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &Provider{name: name, http: &http.Client{
		Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: maxIdleConns},
	}}
}

// Create forwards the call to the backend.
func (p *Provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	r, err := p.roundTrip(ctx, request{Op: providers.OpCreate, Request: &req})
	return r.ID, err
}

// Get forwards the call to the backend.
func (p *Provider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	r, err := p.roundTrip(ctx, request{Op: providers.OpGet, ID: id})
	return r.Instance, err
}

// Delete forwards the call to the backend.
func (p *Provider) Delete(ctx context.Context, id string) error {
	_, err := p.roundTrip(ctx, request{Op: providers.OpDelete, ID: id})
	return err
}

// ListByTag returns the instances of the backend's inventory.
func (p *Provider) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	all, err := p.Inventory(ctx)
	return all.Instances, err
}

// Inventory forwards the call to the backend.
func (p *Provider) Inventory(ctx context.Context) (providers.Inventory, error) {
	r, err := p.roundTrip(ctx, request{Op: providers.OpList})
	if err != nil || r.Inventory == nil {
		return providers.Inventory{}, err
	}
	return *r.Inventory, nil
}

// roundTrip sends a request. Transport errors are Transient, because the backend may have acted.
func (p *Provider) roundTrip(ctx context.Context, c request) (r response, err error) {
	if err = p.exchange(ctx, c, &r); err != nil {
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return response{}, providers.Wrap(providers.ErrTransient, c.Op, p.name, c.ID, err)
	}
	if r.Fault != nil {
		return response{}, r.Fault.error()
	}
	return r, nil
}

func (p *Provider) exchange(ctx context.Context, c request, r *response) error {
	raw, err := json.Marshal(c)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://backend/", bytes.NewReader(raw))
	if err != nil {
		return err
	}
	res, err := p.http.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("backend returned %s", res.Status)
	}
	return json.NewDecoder(res.Body).Decode(r)
}
