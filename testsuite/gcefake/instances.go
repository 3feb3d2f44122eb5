package gcefake

import (
	"net/http"
	"strings"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

// The states of an instance.
// https://cloud.google.com/compute/docs/instances/instance-lifecycle
const (
	Pending        = "PENDING"
	Provisioning   = "PROVISIONING"
	Staging        = "STAGING"
	Running        = "RUNNING"
	PendingStop    = "PENDING_STOP"
	Stopping       = "STOPPING"
	Deprovisioning = "DEPROVISIONING"
	Stopped        = "STOPPED"
	Terminated     = "TERMINATED"
	Suspending     = "SUSPENDING"
	Suspended      = "SUSPENDED"
	Repairing      = "REPAIRING"
)

// instance is a virtual machine and its pending transitions.
type instance struct {
	key
	msg        *computepb.Instance
	serial     uint64    // determines the addresses
	visibleAt  time.Time // when get starts returning it
	listedAt   time.Time // when lists start including it
	insert     *operation
	generation int // incremented to cancel scheduled steps
	deletes    int // delete requests received
	addressOff bool
}

func (i *instance) setStatus(s string) { i.msg.Status = &s }

func (i *instance) inState(states ...string) bool {
	for _, s := range states {
		if i.msg.GetStatus() == s {
			return true
		}
	}
	return false
}

// scheduleStep runs do after delay, unless the instance is removed or its generation changes
// first.
func (s *Server) scheduleStep(i *instance, delay time.Duration, do func()) {
	generation := i.generation
	s.schedule(s.now.Add(delay), func() {
		if i.generation == generation && s.resources.instances[i.key] == i {
			do()
		}
	})
}

// boot schedules the transitions to RUNNING and the external address.
func (s *Server) boot(i *instance) {
	i.generation++
	i.setStatus(Provisioning)
	s.scheduleStep(i, s.pace.Provisioning, func() { i.setStatus(Staging) })
	s.scheduleStep(i, s.pace.Provisioning+s.pace.Staging, func() {
		i.setStatus(Running)
		i.msg.LastStartTimestamp = timestamp(s.now)
	})
	s.scheduleStep(i, s.pace.Provisioning+s.pace.Staging+s.pace.Address, func() { s.updateExternalIP(i) })
}

// updateExternalIP sets or clears the external addresses. They are ephemeral, so only a running
// instance has them.
// https://cloud.google.com/compute/docs/ip-addresses/configure-static-external-ip-address
func (s *Server) updateExternalIP(i *instance) {
	for n, nic := range i.msg.GetNetworkInterfaces() {
		for _, access := range nic.GetAccessConfigs() {
			access.NatIP = nil
			if !i.addressOff && i.inState(Running) {
				access.NatIP = proto.String(s.externalIP(i.serial, n))
			}
		}
	}
}

// halt moves an instance through the state via to a stopped or suspended state.
func (s *Server) halt(i *instance, via, to string, done func()) {
	i.generation++
	i.setStatus(via)
	s.scheduleStep(i, s.pace.Stopping, func() {
		i.generation++
		i.setStatus(to)
		s.updateExternalIP(i)
		if to == Suspended {
			i.msg.LastSuspendedTimestamp = timestamp(s.now)
		} else {
			i.msg.LastStopTimestamp = timestamp(s.now)
		}
		if done != nil {
			done()
		}
	})
}

// find returns the call's instance, or a 404 if it is missing or hidden.
func (c *call) find() (*instance, error) {
	i, ok := c.resources.instances[c.key()]
	if !ok || c.now.Before(i.visibleAt) {
		return nil, notFound(c.key().path("instances"))
	}
	return i, nil
}

// getInstance handles instances.get.
func getInstance(c *call) (any, error) {
	i, err := c.find()
	if err != nil {
		return nil, err
	}
	return i.msg, nil
}

// entries returns the listable instances in scope, or in all zones if scope is "".
func (c *call) entries(scope string) []entry {
	var all []entry
	for k, i := range c.resources.instances {
		if k.project == c.project && (scope == "" || k.scope == scope) && !c.now.Before(i.listedAt) {
			all = append(all, entry{k, i.msg})
		}
	}
	return all
}

func listInstances(c *call) (any, error) {
	return c.list("compute#instanceList", c.entries(c.scope))
}

func aggregateInstances(c *call) (any, error) {
	return c.aggregate("compute#instanceAggregatedList", "instances", c.entries(""))
}

// opMessage returns the message of op, or an untyped nil if op is nil.
func opMessage(op *operation) any {
	if op == nil {
		return nil
	}
	return op.msg
}

// decodeResource parses the body of an insert and validates the resource's name.
func (c *call) decodeResource(into proto.Message, name func() string) error {
	if err := c.decodeBody(into); err != nil {
		return err
	}
	c.name = name()
	if !resourceName.MatchString(c.name) {
		return invalidField("resource.name", c.name, "Must be a match of regex '"+nameRule+"'")
	}
	return nil
}

func badRequest(format string, args ...any) Answer {
	return apiError(http.StatusBadRequest, "invalid", format, args...)
}

// trimHost strips everything up to and including /compute/v1/ from link.
func trimHost(link string) string {
	if _, rest, ok := strings.Cut(link, "/compute/v1/"); ok {
		return rest
	}
	return link
}
