package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const healthTarget = "health.invalid:443"

func TestListProbes_EjectDeadEntriesWithoutTraffic(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.HealthTarget = healthTarget
		good, noLogin := l.upstream("good", working), l.upstream("no login", respondsStatus(407))
		noRoute := l.upstream("no route", respondsStatus(503))
		l.useList(good.addr, noLogin.addr, noRoute.addr, l.upstream("refuses", nil).addr, l.upstream("silent", silent).addr)
		l.start(l.upstream("fleet", nil))
		advance(15 * time.Second)
		assert.Len(t, l.ejected(), 4)
		assert.Equal(t, healthTarget, good.received()[0].RequestURI)
		assert.Equal(t, map[string]int{"good": 5}, l.countExits(5, "provider-static"))
		assert.Zero(t, l.failovers())

		noLogin.set(working)
		noRoute.set(working)
		advance(listProbeInterval + time.Minute)
		assert.Len(t, l.ejected(), 2)
	})
}

func TestListProbes_EjectNothingWhileTargetIsDown(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.HealthTarget = healthTarget
		vendor := l.upstream("vendor", respondsStatus(503))
		l.useList(logins(vendor, 5)...)
		l.start()
		advance(time.Minute)
		require.Len(t, vendor.received(), 5)
		assert.Empty(t, l.ejected())
	})
}

func TestListProbes_AreBounded(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.HealthTarget = healthTarget
		vendor := l.upstream("vendor", working)
		l.useList(logins(vendor, 5*listProbesPerSecond)...)
		l.start()
		l.exit("") // an entry that serves requests needs no probe
		advance(2 * time.Second)
		assert.Len(t, vendor.received(), 1+2*listProbesPerSecond)
		advance(listProbeInterval - 3*time.Second)
		assert.Len(t, vendor.received(), 5*listProbesPerSecond)
		advance(time.Minute)
		assert.Len(t, vendor.received(), 10*listProbesPerSecond)
	})
}

func TestListProbes_NeedHealthTarget(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		vendor := l.upstream("vendor", working)
		l.useList(vendor.addr)
		l.start()
		advance(time.Hour)
		assert.Empty(t, vendor.received())
	})
}
