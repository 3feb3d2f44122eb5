package gcefake

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

// Place identifies a zonal resource. Project defaults to CapturedProject.
type Place struct{ Project, Zone, Name string }

// Instance is a handle for changing an instance out of band. It works even while the instance is
// hidden from the API.
type Instance struct {
	s *Server
	k key
}

// Instance returns a handle. Except for Preempt and Vanish, its methods panic if the instance
// does not exist.
func (s *Server) Instance(place Place) Instance {
	return Instance{s, key{cmp.Or(place.Project, CapturedProject), "zones/" + place.Zone, place.Name}}
}

func (i Instance) do(fn func(*instance)) {
	i.s.lockAndAdvance()
	defer i.s.mu.Unlock()
	inst, ok := i.s.resources.instances[i.k]
	if !ok {
		panic("gcefake: there is no instance " + i.k.path("instances"))
	}
	fn(inst)
}

// Message returns a copy of the instance resource.
func (i Instance) Message() (msg *computepb.Instance) {
	i.do(func(inst *instance) { msg = proto.CloneOf(inst.msg) })
	return msg
}

// State forces the instance into a state, valid or not, and cancels pending transitions.
func (i Instance) State(state string) {
	i.do(func(inst *instance) {
		inst.generation++
		inst.setStatus(state)
		i.s.updateExternalIP(inst)
	})
}

// PowerOff stops the instance.
func (i Instance) PowerOff() {
	i.do(func(inst *instance) { i.s.halt(inst, Stopping, Terminated, nil) })
}

// Boot starts a stopped or preempted instance.
func (i Instance) Boot() { i.do(i.s.boot) }

// Preempt starts a system operation that stops or deletes the instance, according to its
// instanceTerminationAction.
// https://cloud.google.com/compute/docs/instances/spot#preemption
func (i Instance) Preempt() {
	i.doIfExists(func(inst *instance) {
		c := &call{
			Server: i.s, method: "system.preempt", project: inst.project, scope: inst.scope, name: inst.name, now: i.s.now,
		}
		op := c.beginOperation(operationSpec{
			kind: "compute.instances.preempted", target: inst.key, collection: "instances", id: inst.msg.Id,
			minDuration: i.s.pace.Stopping,
		})
		op.msg.User = proto.String("system")
		op.msg.StatusMessage = proto.String("Instance was preempted.")
		var onStopped func()
		if inst.msg.GetScheduling().GetInstanceTerminationAction() == "DELETE" {
			onStopped = func() { i.s.remove(inst) }
		}
		i.s.halt(inst, Stopping, Terminated, onStopped)
	})
}

// Protect sets deletion protection.
func (i Instance) Protect(on bool) { i.do(func(inst *instance) { inst.msg.DeletionProtection = &on }) }

// Silence removes or restores the external address.
func (i Instance) Silence(on bool) {
	i.do(func(inst *instance) {
		inst.addressOff = on
		i.s.updateExternalIP(inst)
	})
}

// Vanish removes the instance, if it exists, and its disks without an operation.
func (i Instance) Vanish() { i.doIfExists(i.s.remove) }

func (i Instance) doIfExists(fn func(*instance)) {
	i.s.lockAndAdvance()
	defer i.s.mu.Unlock()
	if inst, ok := i.s.resources.instances[i.k]; ok {
		fn(inst)
	}
}

// Hide hides the instance from get and list for d, causing a false 404.
func (i Instance) Hide(d time.Duration) {
	i.do(func(inst *instance) { inst.visibleAt, inst.listedAt = i.s.now.Add(d), i.s.now.Add(d) })
}

// Plant adds a running instance and its disk without an insert. Unset fields get defaults, and a
// creationTimestamp in msg is preserved.
func (s *Server) Plant(place Place, msg *computepb.Instance) Instance {
	s.lockAndAdvance()
	defer s.mu.Unlock()
	c := s.syntheticCall(place)
	planted := proto.CloneOf(msg)
	planted.Name = &place.Name
	if planted.MachineType == nil {
		planted.MachineType = proto.String(c.scope + "/machineTypes/e2-small")
	}
	if planted.NetworkInterfaces == nil {
		planted.NetworkInterfaces = []*computepb.NetworkInterface{{AccessConfigs: []*computepb.AccessConfig{{}}}}
	}
	d := s.makeDisk(c.key(), c.diskKind(), 10, "")
	planted.Disks = []*computepb.AttachedDisk{{
		Boot: proto.Bool(true), AutoDelete: proto.Bool(true), Source: d.msg.SelfLink, DiskSizeGb: d.msg.SizeGb,
	}}
	i := c.newInstance(planted)
	if msg.CreationTimestamp != nil {
		planted.CreationTimestamp = msg.CreationTimestamp
	}
	d.msg.Users = []string{i.link("instances")}
	s.resources.disks[d.key], s.resources.instances[i.key] = d, i
	s.recordHistory(i, true)
	i.visibleAt, i.listedAt = s.now, s.now
	i.setStatus(Running)
	s.updateExternalIP(i)
	return Instance{s, i.key}
}

// PlantDisk adds an unattached disk, as left by a failed insert.
func (s *Server) PlantDisk(place Place, msg *computepb.Disk) {
	s.lockAndAdvance()
	defer s.mu.Unlock()
	c := s.syntheticCall(place)
	d := s.makeDisk(c.key(), c.diskKind(), 10, "")
	proto.Merge(d.msg, msg)
	d.msg.Name = &place.Name
	s.resources.disks[d.key] = d
}

func (s *Server) syntheticCall(place Place) *call {
	project := cmp.Or(place.Project, CapturedProject)
	return &call{Server: s, method: "test", project: project, scope: "zones/" + place.Zone, name: place.Name, now: s.now}
}

func (c *call) diskKind() string {
	return fmt.Sprintf("%sprojects/%s/%s/diskTypes/pd-standard", host, c.project, c.scope)
}

// Instances returns all instances, including hidden ones, sorted by selfLink.
func (s *Server) Instances() (all []*computepb.Instance) {
	s.lockAndAdvance()
	defer s.mu.Unlock()
	for _, i := range s.resources.instances {
		all = append(all, proto.CloneOf(i.msg))
	}
	slices.SortFunc(all, func(a, b *computepb.Instance) int { return cmp.Compare(a.GetSelfLink(), b.GetSelfLink()) })
	return all
}

// Disks returns all disks, sorted by selfLink.
func (s *Server) Disks() (all []*computepb.Disk) {
	s.lockAndAdvance()
	defer s.mu.Unlock()
	for _, d := range s.resources.disks {
		all = append(all, proto.CloneOf(d.msg))
	}
	slices.SortFunc(all, func(a, b *computepb.Disk) int { return cmp.Compare(a.GetSelfLink(), b.GetSelfLink()) })
	return all
}

// Firewalls returns the rules of all projects, sorted by selfLink.
func (s *Server) Firewalls() (all []*computepb.Firewall) {
	s.lockAndAdvance()
	defer s.mu.Unlock()
	for _, f := range s.resources.firewalls {
		all = append(all, proto.CloneOf(f))
	}
	slices.SortFunc(all, func(a, b *computepb.Firewall) int { return cmp.Compare(a.GetSelfLink(), b.GetSelfLink()) })
	return all
}

// Guest returns the metadata value that the guest would see for key, such as user-data.
// https://cloud.google.com/compute/docs/metadata/overview
func (i Instance) Guest(key string) (value string, ok bool) {
	i.do(func(inst *instance) {
		for _, item := range inst.msg.GetMetadata().GetItems() {
			if item.GetKey() == key {
				value, ok = item.GetValue(), true
			}
		}
	})
	return value, ok
}
