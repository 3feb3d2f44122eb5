package ec2fake

import (
	"slices"
	"time"
)

func (s *Server) locked(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *Server) changeInstance(id string, change func(*instance)) {
	s.locked(func() {
		change(s.instances[slices.IndexFunc(s.instances, func(i *instance) bool { return i.ID == id })])
	})
}

// SetInstanceLimit makes launches fail with VcpuLimitExceeded while n instances are pending or
// running. A negative n removes the limit.
func (s *Server) SetInstanceLimit(n int) { s.locked(func() { s.limit = n }) }

// SetVCPUQuota sets the number of vCPUs that may run in each region.
func (s *Server) SetVCPUQuota(n int) { s.locked(func() { s.vCPUQuota = n }) }

// Deny sets the actions, such as ec2:RunInstances, that the caller's IAM policy does not allow.
func (s *Server) Deny(actions ...string) { s.locked(func() { s.denied = actions }) }

// SetVerifying makes launches in a region fail with PendingVerification, or succeed again.
func (s *Server) SetVerifying(region string, on bool) { s.locked(func() { s.verifying[region] = on }) }

// EnableMetadataTags makes tags in instance metadata the account's default.
func (s *Server) EnableMetadataTags() { s.locked(func() { s.metadataTags = true }) }

// Disrupt makes DescribeInstances fail unless it names only instances outside zone. An empty zone
// ends the disruption.
func (s *Server) Disrupt(zone string) { s.locked(func() { s.disrupted = zone }) }

// SetAccessKey changes the only key that the account accepts.
func (s *Server) SetAccessKey(key string) { s.locked(func() { s.accessKey = key }) }

// SetLag hides each new instance and security group from the first n requests that would see it.
// The default is 1.
func (s *Server) SetLag(n int) { s.locked(func() { s.lag = n }) }

// SetZoneError makes launches in zone fail with code, or succeed again if it is empty.
func (s *Server) SetZoneError(zone, code string) { s.locked(func() { s.zoneErrors[zone] = code }) }

// WithholdAddresses delays the public addresses of instances that have none yet.
func (s *Server) WithholdAddresses(withhold bool) { s.locked(func() { s.noAddresses = withhold }) }

// FailNextLaunch makes the next instance go from pending to terminated with a state reason.
func (s *Server) FailNextLaunch(reason string) { s.locked(func() { s.lateFailure = reason }) }

// PublishImage adds a newer Ubuntu image.
func (s *Server) PublishImage() { s.locked(func() { s.imageVersion++ }) }

// SetPaging limits pages to size instances, or lifts the limit if it is zero. After each page, the
// next of the instances in remove is terminated.
func (s *Server) SetPaging(size int, remove ...string) {
	s.locked(func() {
		s.pageSize = size
		s.afterPage = func() {
			if len(remove) == 0 {
				return
			}
			i := s.instances[slices.IndexFunc(s.instances, func(i *instance) bool { return i.ID == remove[0] })]
			s.terminate(i, "Client.UserInitiatedShutdown")
			i.Tags, remove = nil, remove[1:]
		}
	})
}

// SetState puts an instance in a state in which it has no address, such as stopped.
func (s *Server) SetState(id, state string) {
	s.changeInstance(id, func(i *instance) { i.State, i.PublicIP = state, "" })
}

// PowerOff shuts an on-demand instance down from inside. It only stops, unless its launch has asked otherwise.
func (s *Server) PowerOff(id string) {
	s.changeInstance(id, func(i *instance) {
		if i.request.Get("InstanceInitiatedShutdownBehavior") == "terminate" {
			s.terminate(i, "Client.InstanceInitiatedShutdown")
			return
		}
		i.State = "stopped"
		i.PublicIP = ""
	})
}

// Restart stops an instance and starts it again. Its launchTime is then that of this start.
// https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_Instance.html
func (s *Server) Restart(id string) {
	s.changeInstance(id, func(i *instance) {
		i.State = pending
		i.PublicIP = ""
		i.Launched = now()
	})
}

// Interrupt reclaims a spot instance.
func (s *Server) Interrupt(id string) {
	s.changeInstance(id, func(i *instance) { i.shutDown("Server.SpotInstanceTermination") })
}

// DropTags removes an instance's tags, as EC2 does some time after its termination.
func (s *Server) DropTags(id string) { s.changeInstance(id, func(i *instance) { i.Tags = nil }) }

// Purge removes the record of a terminated instance, as EC2 does after about an hour.
func (s *Server) Purge(id string) { s.changeInstance(id, func(i *instance) { i.region = "" }) }

// AddRule adds an ingress rule to every security group.
func (s *Server) AddRule(r Rule) {
	s.locked(func() {
		for _, g := range s.groups {
			g.Rules = append(slices.Clone(g.Rules), r)
		}
	})
}

func toTags(m map[string]string) (tags []tag) {
	for key, value := range m {
		tags = append(tags, tag{key, value})
	}
	return tags
}

// AddInstance adds a running t3.micro to Region and returns its ID.
func (s *Server) AddInstance(tags map[string]string) (id string) {
	s.locked(func() {
		id = s.newID("i")
		i := &instance{ID: id, State: running, Zone: Region + "a", Launched: now(), Tags: toTags(tags), region: Region}
		i.created = i.Launched
		s.instances = append(s.instances, i.ofType(findInstanceType("t3.micro")))
	})
	return id
}

// AddVolume adds a detached volume to Region.
func (s *Server) AddVolume(tags map[string]string, age time.Duration) {
	s.locked(func() {
		s.volumes = append(s.volumes, &volume{
			ID: s.newID("vol"), Status: "available", Created: now().Add(-age), Tags: toTags(tags), region: Region,
		})
	})
}

// AddGroup adds a security group without tags to the default VPC of Region.
func (s *Server) AddGroup(name string) {
	s.locked(func() {
		s.groups = append(s.groups, &group{ID: s.newID("sg"), Name: name, VPC: subnets(Region)[0].VPC, region: Region})
	})
}
