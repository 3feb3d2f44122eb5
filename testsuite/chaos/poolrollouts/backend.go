package poolrollouts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/elazarl/goproxy"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

const (
	// An instance runs after bootTime, and opens its port listenTime later. The gap exceeds the
	// Pool's reaction time, so that it shows if a member counts as ready too early.
	bootTime, listenTime = time.Second, 3 * time.Second
	deleteTime           = 3 * time.Second

	// guardIP is a loopback address that no instance uses. Listening on it reserves the port.
	guardIP = "127.255.255.254"
)

// instance is the backend's record of one instance. A time is zero until its event occurs.
type instance struct {
	ID, Member, Provider, Image string

	Created  time.Time
	Dialled  time.Time // its port first accepted a connection
	Died     time.Time // its proxy was lost with its provider
	Deleting time.Time // Delete was first accepted
	Gone     time.Time

	Refused bool // a call about it failed because its provider was down
}

// pool returns the name of the instance's Pool.
func (i instance) pool() string { return i.Member[:max(0, len(i.Member)-1-v1.MemberSuffixLen)] }

// backend is a slow cloud whose instances listen on their own loopback addresses. It keys them by
// name and attempt, so an unnecessary create produces a second instance. Workers reach it through
// several providers, which share its addresses and its record.
type backend struct {
	*fake.Provider

	port int // of every instance
	fail context.CancelCauseFunc

	mu        sync.Mutex
	instances []*instance // in order of creation
	listeners map[string]net.Listener
	down      bool // the API of lostProvider
	closed    bool
}

// newBackend returns a backend that calls fail if an instance cannot listen. The caller must close it.
func newBackend(ctx context.Context, fail context.CancelCauseFunc) (*backend, error) {
	guard, err := new(net.ListenConfig).Listen(ctx, "tcp", guardIP+":0")
	if err != nil {
		return nil, err
	}
	address, ok := guard.Addr().(*net.TCPAddr)
	if !ok {
		return nil, errors.Join(errors.New("a listener has no port"), guard.Close())
	}
	return &backend{
		Provider: fake.New(scenario.RemoteProvider,
			fake.WithInstallation(scenario.Installation), fake.WithProvisioning(), fake.WithSlowDelete()),
		port: address.Port, fail: fail, listeners: map[string]net.Listener{guardIP: guard},
	}, nil
}

// addInstance creates one instance per attempt. The caller holds the lock.
func (b *backend) addInstance(ctx context.Context, provider string, req providers.CreateRequest) (string, error) {
	req.Name = fmt.Sprintf("%s-%d", req.Name, req.Attempt)
	ctx = context.WithoutCancel(ctx) // a killed worker must not separate the change from its record
	id, err := b.Create(ctx, req)
	if err != nil || b.find(id) != nil {
		return id, err
	}
	_, member, _ := strings.Cut(req.Owner, "/")
	i := &instance{ID: id, Member: member, Provider: provider, Image: req.Placement.Image, Created: time.Now()}
	b.instances = append(b.instances, i)
	b.after(bootTime, func() { b.Finish(id) })
	b.after(bootTime+listenTime, func() { b.listen(ctx, i) })
	return id, nil
}

// removeInstance closes the instance's port and removes it after deleteTime. The caller holds the
// lock.
func (b *backend) removeInstance(ctx context.Context, id string) error {
	err := b.Delete(context.WithoutCancel(ctx), id)
	i := b.find(id)
	if err != nil || i == nil || !i.Deleting.IsZero() {
		return err
	}
	i.Deleting = time.Now()
	b.closePort(i)
	b.after(deleteTime, func() {
		i.Gone = time.Now()
		b.Lose(id)
	})
	return nil
}

// find returns the record of an existing instance, or nil. The caller holds the lock.
func (b *backend) find(id string) *instance {
	if n := slices.IndexFunc(b.instances, func(i *instance) bool { return i.ID == id && i.Gone.IsZero() }); n >= 0 {
		return b.instances[n]
	}
	return nil
}

// after calls step with the lock held, unless the backend has been closed by then.
func (b *backend) after(delay time.Duration, step func()) {
	time.AfterFunc(delay, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if !b.closed {
			step()
		}
	})
}

// listen opens the port of an instance that is not dead or being deleted. The caller holds the lock.
func (b *backend) listen(ctx context.Context, i *instance) {
	if !i.Deleting.IsZero() || !i.Died.IsZero() {
		return
	}
	b.Finish(i.ID) // timers may fire out of order, and an empty address would mean every interface
	all := b.Instances()
	ip := all[slices.IndexFunc(all, func(other providers.Instance) bool { return other.ID == i.ID })].IP
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(ip, strconv.Itoa(b.port)))
	if err != nil {
		b.fail(err)
		return
	}
	b.listeners[i.ID] = l
	go b.serveProxy(l, ip, i)
}

// serveProxy serves a forward proxy whose exit is ip, until l is closed.
func (b *backend) serveProxy(l net.Listener, ip string, i *instance) {
	proxy := goproxy.NewProxyHttpServer()
	proxy.Logger = log.New(io.Discard, "", 0)
	proxy.ConnectDial = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}).Dial
	server := &http.Server{Handler: proxy, ReadHeaderTimeout: time.Minute}
	server.ConnState = func(net.Conn, http.ConnState) {
		b.mu.Lock()
		defer b.mu.Unlock()
		if i.Dialled.IsZero() {
			i.Dialled = time.Now()
		}
	}
	_ = server.Serve(l)
}

// closePort stops an instance's proxy, if it runs. The caller holds the lock.
func (b *backend) closePort(i *instance) {
	if l, ok := b.listeners[i.ID]; ok {
		_ = l.Close()
	}
}

// record returns a copy of every instance that has ever existed.
func (b *backend) record() (all record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, i := range b.instances {
		all = append(all, *i)
	}
	return all
}

func (b *backend) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	for _, l := range b.listeners {
		_ = l.Close()
	}
}
