package runner

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/activities/healthrule"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/providers/shared/traits"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
)

// onlineTimeout limits each of the contacts of isOnline.
const onlineTimeout = 10 * time.Second

// isOnline reports whether this machine reaches a health target or a provider.
//
// A folder may have neither, as with a list of proxies. No instance is billed then, and the end of its run serves only
// to tell the owner, so the service for messages decides. Without that too, nothing tells dead exits from a line that
// is down, and the crawl goes on.
func (r *run) isOnline(ctx context.Context) bool {
	main, fallback, _ := healthrule.ParseTargets(r.settings.Health.Target, r.settings.Health.FallbackTarget)
	targets := slices.DeleteFunc([]probe.Target{main, fallback}, probe.Target.IsZero)
	for _, target := range targets {
		if reaches(ctx, &url.URL{Scheme: "https", Host: target.Address()}) {
			return true
		}
	}

	backends := r.listRemoteBackends(ctx)
	if len(targets) == 0 && len(backends) == 0 {
		return r.reachesOwner(ctx)
	}
	// A provider that refuses the login has answered too.
	return slices.ContainsFunc(backends, func(b inventory.Backend) bool { return b.Err == nil || !retry.MayPass(b.Err) })
}

func (r *run) reachesOwner(ctx context.Context) bool {
	if !r.settings.Notify.URL.IsSet() {
		return false
	}
	text, _ := r.settings.Notify.URL.Read() // the message reports a fault
	service, err := url.Parse(string(text))
	return err == nil && service.Host != "" && reaches(ctx, service)
}

// reaches connects to a server, and sends no request. For HTTPS it needs the handshake, because the login page of a
// hotel's network accepts any connection.
func reaches(ctx context.Context, server *url.URL) bool {
	ctx, cancel := context.WithTimeout(ctx, onlineTimeout)
	defer cancel()
	dial := new(net.Dialer).DialContext
	if server.Scheme == "https" {
		dial = new(tls.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(server.Hostname(), cmp.Or(server.Port(), server.Scheme)))
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

func (r *run) listRemoteBackends(ctx context.Context) []inventory.Backend {
	ctx, cancel := context.WithTimeout(ctx, onlineTimeout)
	defer cancel()
	listing, _ := inventory.OfFolder(ctx, r.fleet.state, r.Types) // without a record, there is nothing to ask
	return slices.DeleteFunc(listing.Current(), func(b inventory.Backend) bool {
		return traits.Of(b.Entries[0].Type).OnThisMachine
	})
}
