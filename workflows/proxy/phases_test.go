package proxy

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func TestDelete_InEveryPhase(t *testing.T) {
	const at = 30 * time.Minute
	tests := map[string]struct {
		opts    []fake.Option
		prepare func(*fixture)
		within  time.Duration // time allowed for the delete
	}{
		"while its secret is missing": {
			prepare: func(f *fixture) { f.spec.CloudInit.SecretRef = &v1.SecretRef{Name: "no", Key: "such"} },
			within:  time.Minute,
		},
		"while a create is in flight": {
			prepare: func(f *fixture) {
				f.backend.Before(providers.OpCreate, func(context.Context) error {
					f.SignalWorkflow(SignalDelete, DeleteInput{Reason: "now"})
					return nil
				})
			},
			within: time.Minute,
		},
		"while it provisions": {
			opts: []fake.Option{fake.WithProvisioning()}, prepare: func(*fixture) {}, within: time.Minute,
		},
		"while it runs": {prepare: func(*fixture) {}, within: time.Minute},
		"while it is blocked": {
			prepare: func(f *fixture) { f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrPermanent)) },
			within:  time.Minute,
		},
		"while it waits for quota": {
			prepare: func(f *fixture) { f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded)) },
			within:  time.Minute,
		},
		"after a create that failed late": {
			prepare: func(f *fixture) { f.backend.FailCreate(providers.ErrPermanent, "no such image") }, within: time.Minute,
		},
		"during an outage": {
			prepare: func(f *fixture) {
				f.at(20*time.Minute, func() { f.backend.Break(providers.ErrTransient) })
				f.at(40*time.Minute, f.backend.Heal)
			},
			within: 20 * time.Minute,
		},
		"while its provider is not configured": {
			prepare: func(f *fixture) {
				f.at(20*time.Minute, func() { f.configured = false })
				f.at(40*time.Minute, func() { f.configured = true })
			},
			within: 20 * time.Minute,
		},
		"during a replacement": {
			opts: []fake.Option{fake.WithSlowDelete()},
			prepare: func(f *fixture) {
				f.at(20*time.Minute, func() { f.update(UpdateReplace, "replace", Why{}) })
				f.at(40*time.Minute, f.backend.FinishDeletes)
			},
			within: 20 * time.Minute,
		},
		"between a loss and its replacement": {
			prepare: func(f *fixture) {
				f.at(20*time.Minute, func() { f.backend.Lose(f.backend.Instances()[0].ID) })
				f.at(20*time.Minute, func() {
					f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrTransient))
				})
			},
			within: time.Minute,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, tc.opts...)
			tc.prepare(f)
			f.deleteAt(at)
			begin := f.Now()
			f.runToEnd()
			// Allow for one retry interval.
			require.Less(t, f.Now().Sub(begin), at+tc.within+5*time.Minute)
		})
	}
}
