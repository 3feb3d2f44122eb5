package gatewayrole

import (
	"cmp"
	"log/slog"
	"os"

	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/descriptors"
	"github.com/egressfleet/egressfleet/internal/gateway/peering"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

// fixedOptions returns the options that only a restart changes. secret is that of this process.
func fixedOptions(cfg config.Config, deps Deps, secret peerlist.Secret) (options gateway.Options, err error) {
	g := cfg.Gateway
	stateDir := cmp.Or(deps.Life.Instructions().StateDir(), g.StateDir)
	logins := &secrets.Store{Dir: cfg.SecretsDir, Getenv: os.Getenv, HistoryDir: secrets.HistoryIn(stateDir)}
	ledger := budget.NewLedger(budget.Options{
		Writer: secret.ShortID(), InTemporal: deps.Fleet != nil, InFile: g.StateDir != "",
		Logger: deps.Log, Metrics: deps.Metrics,
		Alert: func(text string) { deps.Life.Show(slog.LevelError, text) },
	})

	options = gateway.Options{
		Bans:                deps.View.Bans,
		Ledger:              ledger,
		Directory:           botauth.NewWatch(deps.Log),
		Tokens:              deps.Tokens,
		AlwaysChallenge:     g.AlwaysChallenge,
		ReadLogin:           logins.Login,
		Descriptors:         descriptors.Limit(descriptorLimit()),
		AllowPrivateTargets: g.AllowPrivateTargets,
		AccessLog:           g.AccessLog,
		Logger:              deps.Log,
		Metrics:             deps.Metrics,
	}

	if stateDir != "" {
		options.EarlierLogin = func(ref v1.SecretRef, digest string) (user, password string, known bool) {
			login, known, _ := logins.LoginOf(cfg.Installation, ref, digest) // ReadLogin reports the error
			return login.User, login.Password, known
		}
	}
	if len(g.Peers) > 0 {
		options.Peers = peering.New(peering.Options{
			List:            peerlist.List{Entries: g.Peers},
			Secret:          secret,
			CertificateFile: g.TLS.Certificate,
			Ledger:          ledger,
			News:            deps.View.Bans.News(),
			Logger:          deps.Log,
			OnPeerRequest:   gateway.UncountConnection,
		})
	}
	if deps.Fleet != nil {
		options.View = deps.View.Fleet
		options.Pools = deps.View.PoolUse
		options.HurryView = deps.View.Fleet.Hurry
		options.Probe = deps.Fleet.RequestProbe
		options.ExtendDrain = deps.Fleet.ExtendDrain
	}
	if !deps.HealthTarget.IsZero() {
		options.HealthTarget = deps.HealthTarget.Address()
	}

	options.List, err = openList(g, deps.Files.Fallback(), deps.Log)
	if err != nil {
		return options, err
	}
	options.Sources, err = openSources(g.Sources, deps)
	if err != nil {
		return options, err
	}
	options.TLS, err = deps.Files.ServerTLS(g.TLS, "gateway.tls")
	return options, err
}
