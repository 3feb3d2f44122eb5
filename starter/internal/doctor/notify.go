package doctor

import (
	"context"
	"errors"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/notify"
)

// checkNotify reads the URLs of the setting notify. With Options.Notify, it also posts to them.
func (d *Doctor) checkNotify(ctx context.Context) {
	cfg := d.config.Config
	if d.opts.Notify && !cfg.Notify.URL.IsSet() && !cfg.Notify.Heartbeat.IsSet() {
		d.add("", failed("notify", "there is no URL to test", "set notify.url or notify.heartbeat in "+folder.SettingsFile))
	}
	d.checkURL(cfg.Notify.URL, "a test message was accepted; check that it has reached you", func() error {
		return notify.Send(ctx, cfg, `This is a test from "egressfleet doctor --notify". Problems will arrive like this.`)
	})
	d.checkURL(cfg.Notify.Heartbeat, "a ping was accepted; the service now expects more, and alerts without them",
		func() error { return notify.Ping(ctx, cfg) })
}

func (d *Doctor) checkURL(setting config.SecretURL, accepted string, send func() error) {
	if !setting.IsSet() {
		return
	}
	if _, err := setting.Read(); err != nil {
		d.add("", failed(setting.Key, err.Error(), notify.FileFix))
		return
	}
	if setting.File != "" {
		d.checkPrivate(setting.File)
	}
	if !d.opts.Notify {
		d.add("", diagnosis.Pass(setting.Key, `it is set; "egressfleet doctor --notify" tests it`))
		return
	}
	d.opts.Progress("testing " + setting.Key)
	if err := send(); err != nil {
		failure := &notify.Error{Cause: err.Error(), Fix: notify.FileFix}
		_ = errors.As(err, &failure)
		d.add("", failed(setting.Key, failure.Cause, failure.Fix))
		return
	}
	d.add("", diagnosis.Pass(setting.Key, accepted))
}
