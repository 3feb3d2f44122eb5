package kubernetes

import (
	"context"
	"log/slog"

	"github.com/go-logr/logr"
	"github.com/go-logr/logr/funcr"
	"k8s.io/klog/v2"

	"github.com/egressfleet/egressfleet/providers"
)

// withClientLogger sends client-go's logs to the call's logger at LevelDetail instead of stderr.
// Its verbose levels stay off, because they include headers and bodies.
func withClientLogger(ctx context.Context) context.Context {
	log := providers.Logger(ctx)
	if !log.Enabled(ctx, providers.LevelDetail) {
		return klog.NewContext(ctx, logr.Discard())
	}
	return klog.NewContext(ctx, funcr.New(func(_, line string) {
		log.LogAttrs(ctx, providers.LevelDetail, "kubernetes client", slog.String("says", line))
	}, funcr.Options{}))
}
