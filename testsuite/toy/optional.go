package toy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

var (
	_ providers.Diagnoser  = (*Provider)(nil)
	_ providers.Quoter     = (*Provider)(nil)
	_ providers.Firewalled = (*Provider)(nil)
)

// Diagnose reports whether the directory can be opened. A real backend would also compare the plan
// with its machine types and quotas.
func (p *Provider) Diagnose(ctx context.Context, _ providers.Plan) []providers.Finding {
	finding := providers.Finding{Subject: "directory", Result: providers.FindingOK, Message: p.dir + " can be opened"}
	if err := p.withRoot(ctx, "diagnose", "", func(*os.Root) error { return nil }); err != nil {
		finding.Result = providers.FindingFailed
		finding.Message = providerkit.Truncate(err.Error())
		finding.Fix = "create the directory, or correct dir"
	}
	return []providers.Finding{finding}
}

// Quotes returns a made-up price. The address is free, while the price of traffic is unknown.
func (*Provider) Quotes(context.Context) ([]providers.Price, error) {
	return []providers.Price{{
		Currency: "USD", MachineType: "link", Instance: new(1.0), Address: new(0.0), Source: "the toy's price list",
	}}, nil
}

// firewallSuffix ends the name of the file that stands for an installation's firewall. No instance
// has a dot in its name.
const firewallSuffix = ".firewall"

// SourceRanges returns the clients that the firewall admits, or nil without a firewall.
func (p *Provider) SourceRanges() *providers.SourceRanges { return p.ranges }

// SyncFirewall updates the firewall, if Create has made one.
func (p *Provider) SyncFirewall(ctx context.Context) error {
	return p.withRoot(ctx, "sync firewall", "", func(root *os.Root) error {
		// Without the lock, this could miss a firewall that Create is making with the old address.
		p.firewallMu.Lock()
		_, err := root.Stat(p.installation + firewallSuffix)
		p.firewallMu.Unlock()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return p.writeFirewall(root)
	})
}

// writeFirewall stores the current ranges. While they are unknown, it changes nothing and returns an
// error that classify takes for transient.
func (p *Provider) writeFirewall(root *os.Root) error {
	if p.ranges == nil {
		return nil
	}
	p.firewallMu.Lock()
	defer p.firewallMu.Unlock()
	ranges, err := p.ranges.Current()
	if err != nil {
		return err
	}
	return root.WriteFile(p.installation+firewallSuffix, fmt.Append(nil, ranges), 0o600)
}
