package doctor

import (
	"context"
	"log/slog"

	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// checkIdentity checks the keys of signed requests, and that the published directory matches them.
func (d *Doctor) checkIdentity(ctx context.Context) {
	const subject = "key directory"
	gateway := d.config.Gateway
	id, err := gateway.Identity.Open()
	if err != nil {
		d.add("", failed("signing keys", err.Error(), "correct that file, or its path in "+folder.SettingsFile))
		return
	}
	for _, path := range gateway.Identity.Keys {
		d.checkPrivate(path)
	}
	if gateway.Sites.Signs() && !gateway.Intercept.Enabled() {
		d.add("", warning("gateway.intercept", "a site has sign, but the gateway can sign only in tunnels that it intercepts",
			`run "egressfleet ca create", and put tls-intercept in the crawler's proxy user name; `+
				`"egressfleet run" needs neither`))
	}
	if !gateway.Identity.CanSign() {
		return
	}

	d.opts.Progress("fetching the key directory")
	_, roots, _ := gateway.Intercept.Open(slog.New(slog.DiscardHandler)) // checkIntercept reports the error
	fault := id.Check(ctx, roots)
	switch {
	case fault == nil:
		d.add("", diagnosis.Pass(subject, id.DirectoryURL()+" matches gateway.identity.keys"))
	case fault.Severe:
		d.add("", failed(subject, id.DirectoryURL()+" "+fault.Problem, fault.Fix))
	default:
		d.add("", warning(subject, id.DirectoryURL()+" "+fault.Problem, fault.Fix))
	}
}
