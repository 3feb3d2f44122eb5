package kubernetes

import (
	"context"
	"crypto/sha256"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/providers"
)

func SetCallTimeout(p *Provider, timeout time.Duration) { p.callTimeout = timeout }

// WatchCalls calls observe with the context of every later call.
func WatchCalls(p *Provider, observe func(context.Context)) {
	p.connection = watchedConnection{p.connection, observe}
}

type watchedConnection struct {
	connection
	observe func(context.Context)
}

func (w watchedConnection) client(ctx context.Context) (api, [sha256.Size]byte, error) {
	w.observe(ctx)
	return w.connection.client(ctx)
}

func Classify(err error, op, name string) providers.Class { return classify(err, op, name) }

func Hint(err error) string { return certificateHint(err) }

func SquidConf(p *Provider, port int) string { return squidConf(port, p.settings.ranges, false) }

func SetClock(p *Provider, now func() time.Time) { p.now = now }

// BuildPod validates req and returns the Pod that Create would submit.
func BuildPod(p *Provider, req providers.CreateRequest) (*corev1.Pod, error) {
	if err := checkRequest(p.settings, req); err != nil {
		return nil, err
	}
	owner := metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: ownerName(p.installation), UID: "owner"}
	return buildPod(podParams{
		provider: p.name, installation: p.installation, settings: p.settings, owner: owner, req: req,
	})
}
