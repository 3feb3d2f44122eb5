// Package members implements the activities of the Pool workflow: watching its members, and
// creating, updating and deleting them.
package members

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// concurrency limits the Temporal calls of one activity.
const concurrency = 16

// Activities operates on the members of Pools.
type Activities struct {
	Instances *instance.Activities // reads secrets
	Fleet     Fleet
	// WaitSlots limits the watches that block between polls, so that many Pools cannot occupy
	// every activity slot. The default is 4. Other watches poll by retry, which costs more actions.
	WaitSlots int

	bans         banCache
	waiting      atomic.Int64
	failingSince atomic.Pointer[time.Time] // start of the first of consecutive failed listings
}

// Fleet is the part of the fleet client that a Pool needs.
type Fleet interface {
	// ProxiesSince returns all proxies, as listed at t or later. It is eventually consistent.
	ProxiesSince(ctx context.Context, t time.Time) ([]*v1.Proxy, error)
	// Find reads a proxy with strong consistency. It returns the zero Proxy if there is none.
	Find(ctx context.Context, namespace, name string) (v1.Proxy, error)

	// StartMember creates a member and returns its UID. It is idempotent. It returns "" if the
	// name belongs to another proxy, or to one that has been deleted.
	StartMember(ctx context.Context, p v1.Proxy) (uid string, err error)
	// ApplyMember, DeleteMember and RetireMember do nothing unless the proxy has the given UID.
	ApplyMember(ctx context.Context, p v1.Proxy) error
	DeleteMember(ctx context.Context, m v1.Metadata, d v1.Deletion, force bool) error
	// RetireMember is a DeleteMember whose drain gateways may extend.
	RetireMember(ctx context.Context, m v1.Metadata, reason string) error
	// BansByExit returns Unix expiry times by egress IP and domain.
	BansByExit(ctx context.Context) (map[string]map[string]int64, error)
}

// Ref names a Pool.
type Ref struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

func (r Ref) owns(p *v1.Proxy) bool {
	return p.Metadata.Pool == r.Name && p.Metadata.Namespace == r.Namespace
}

func (r Ref) member(name, uid string) v1.Metadata {
	return v1.Metadata{Namespace: r.Namespace, Name: name, UID: uid, Pool: r.Name}
}
