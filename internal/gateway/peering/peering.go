package peering

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
	"github.com/egressfleet/egressfleet/internal/policy/sitenews"
)

const (
	roundInterval = time.Second
	// minRoundGap bounds the extra rounds that a stranger's calls can cause.
	minRoundGap = 100 * time.Millisecond
)

// Options configures a Group.
type Options struct {
	List   peerlist.List   // may include this gateway
	Secret peerlist.Secret // of this process; a new one if it is empty
	// CertificateFile, if set, means that the gateways have TLS. It holds the certificate to expect, or its CA.
	CertificateFile string
	Ledger          Ledger
	News            *sitenews.Log // may be nil
	Logger          *slog.Logger
	// OnPeerRequest, if set, is called for each request that has proved to come from a peer.
	OnPeerRequest func(*http.Request)
	// Dial, if set, replaces TCP without TLS.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Group is this gateway's link to the others. A nil Group is a gateway on its own.
type Group struct {
	opts       Options
	id, secret string
	pacer      *pacing.Pacer
	calendar   pacing.Calendar // of the sites that this gateway owns

	view        atomic.Pointer[view] // nil until met is closed
	met         chan struct{}        // closed after the first round
	roundWanted chan struct{}
	roundEnded  chan struct{}
	takePause   atomic.Pointer[func(pacing.SharedPause)]
	leaving     atomic.Bool
	reserved    timing.Stamp // the latest call of Reserve

	madeAt       time.Time
	hasCaughtUp  atomic.Bool
	releaseTurns func() // may be called more than once

	mu       sync.Mutex
	links    map[string]*link    // by address
	contacts map[string]*contact // by ID
}

// New returns a Group. Its turns wait until Run is called.
func New(opts Options) *Group {
	secret := cmp.Or(opts.Secret, peerlist.NewSecret())
	g := &Group{
		opts:        opts,
		id:          secret.ID(),
		secret:      string(secret),
		met:         make(chan struct{}),
		roundWanted: make(chan struct{}, 1),
		roundEnded:  make(chan struct{}, 1),
		links:       map[string]*link{},
		contacts:    map[string]*contact{},
	}
	g.pacer = pacing.NewShared(secret.ShortID(), g)
	g.calendar.Pacer = g.pacer
	g.madeAt = time.Now()
	g.releaseTurns = g.pacer.HoldTurns()
	g.OnPause(func(s pacing.SharedPause) { g.pacer.HearPause(s) })
	return g
}

// Pacer returns the Pacer that shares its turns with the other gateways.
func (g *Group) Pacer() *pacing.Pacer {
	if g == nil {
		return pacing.New()
	}
	return g.pacer
}

// Note passes on a fact that this gateway has read from its disk.
func (g *Group) Note(f sitenews.Fact) {
	if g != nil {
		g.opts.News.Note(f)
	}
}

// Run keeps in touch with the other gateways until ctx is done, and then sends them the last counts and facts.
func (g *Group) Run(ctx context.Context) {
	if g == nil {
		return
	}
	defer g.sayGoodbye(context.WithoutCancel(ctx))
	ticker := time.NewTicker(roundInterval)
	defer ticker.Stop()
	release := time.AfterFunc(holdTurnsFor, g.releaseTurns)
	defer release.Stop()
	g.round(ctx)
	g.updateView()
	g.noteProgress()
	close(g.met)
	var sharing sync.WaitGroup
	defer sharing.Wait()
	sharing.Go(func() { g.sharePaces(ctx) })
	for sleep.For(ctx, minRoundGap) == nil {
		select {
		case <-ticker.C:
		case <-g.roundWanted:
		case <-ctx.Done():
			return
		}
		g.round(ctx)
		g.updateView()
		g.noteProgress()
		signal(g.roundEnded)
		g.logUnreachable()
	}
}

// Leave says that this gateway's port has closed, or belongs to its successor. The gateway goes on keeping the shared
// limits for the clients that it still has.
func (g *Group) Leave() {
	if g == nil {
		return
	}
	g.leaving.Store(true)
	g.wantRound()
}

// wantRound brings the next round forward, because the members may have changed.
func (g *Group) wantRound() { signal(g.roundWanted) }
