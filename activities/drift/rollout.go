package drift

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/disruption"
)

// secretVersion identifies the content of a secret. It is zero for an unreadable one.
type secretVersion struct {
	digest string
	empty  bool
}

// secretVersions holds one reading of each cloud-init secret.
type secretVersions map[v1.SecretRef]secretVersion

func (a *Activities) readSecrets(proxies []Expected) secretVersions {
	versions := secretVersions{}
	for _, e := range proxies {
		if e.SecretRef == nil {
			continue
		}
		if _, read := versions[*e.SecretRef]; read {
			continue
		}
		var version secretVersion
		if content, err := instance.Secrets(a.Instances).Read(*e.SecretRef); err == nil {
			version = secretVersion{digest: v1.Digest(content), empty: len(bytes.TrimSpace(content)) == 0}
		}
		versions[*e.SecretRef] = version
	}
	return versions
}

func (v secretVersions) readable(e Expected) bool {
	return e.SecretRef != nil && v[*e.SecretRef].digest != ""
}

func (v secretVersions) outdated(e Expected) bool {
	return v.readable(e) && !e.Made(v[*e.SecretRef].digest)
}

// secretHint is a hint about a changed secret, and its recipient.
type secretHint struct {
	to   Expected
	hint Hint
}

// secretHints returns a hint, due or deferred, for each proxy whose secret has changed.
// drifting holds the keys of the proxies that this sweep has already hinted.
func (a *Activities) secretHints(
	ctx context.Context, provider string, proxies []Expected, drifting map[string]bool,
) ([]secretHint, error) {
	versions := a.readSecrets(proxies)
	if !slices.ContainsFunc(proxies, versions.outdated) {
		return nil, nil
	}
	// List again for the budget: the provider's listing may have taken minutes.
	proxies, err := a.proxies(ctx, provider)
	if err != nil {
		return nil, err
	}
	return versions.plan(a.Disruption, proxies, drifting, time.Now()), nil
}

// plan applies the disruption budget to the outdated proxies. It is pure.
func (v secretVersions) plan(
	size disruption.Size, proxies []Expected, drifting map[string]bool, now time.Time,
) (hints []secretHint) {
	members := make([]disruption.Member, len(proxies))
	byKey := map[string]Expected{}
	var targets []disruption.Target
	for i, e := range proxies {
		members[i] = e.Member
		members[i].Key = e.key()
		switch outdated := v.outdated(e); {
		case !v.readable(e), outdated && drifting[e.key()]:
		case outdated && v[*e.SecretRef].empty:
			hints = append(hints, newSecretHint(e, "the secret is empty; restore its content"))
		default:
			target := disruption.Target{Member: members[i], Rollout: e.secretName(), Updated: !outdated}
			if drifting[e.key()] { // its status does not show the fault yet
				target.State = disruption.Down
			}
			byKey[e.key()], targets = e, append(targets, target)
		}
	}
	for _, step := range disruption.New(size, members, now).Roll(targets, now) {
		hints = append(hints, newSecretHint(byKey[step.Key], step.Deferred))
	}
	return hints
}

func newSecretHint(e Expected, deferred string) secretHint {
	return secretHint{e, Hint{
		Proxy: e.key(), ID: e.ID, Secret: true, Deferred: deferred,
		Reason: fmt.Sprintf("secret %s has changed", e.secretName()),
	}}
}

func (e Expected) secretName() string {
	return path.Join(e.SecretRef.Namespace, e.SecretRef.Name, e.SecretRef.Key)
}
