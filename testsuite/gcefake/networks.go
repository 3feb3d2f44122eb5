package gcefake

import (
	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

// subnetworkKey names a subnetwork, which every project has.
type subnetworkKey struct{ region, name string }

// AddNetwork adds a network in auto mode to every project.
func (s *Server) AddNetwork(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resources.networks[name] = true
}

// AddSubnetwork adds a subnetwork to every project. Its network is added too, and is then in custom mode.
func (s *Server) AddSubnetwork(network, region, name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resources.networks[network] = true
	s.resources.subnetworks[subnetworkKey{region, name}] = network
}

func (r *resources) isAutoMode(network string) bool {
	for _, parent := range r.subnetworks {
		if parent == network {
			return false
		}
	}
	return r.networks[network]
}

// getNetwork handles networks.get. https://cloud.google.com/compute/docs/reference/rest/v1/networks/get
func getNetwork(c *call) (any, error) {
	if !c.resources.networks[c.name] {
		return nil, notFound(c.key().path("networks"))
	}
	return &computepb.Network{
		Kind: proto.String("compute#network"), Name: &c.name, SelfLink: proto.String(c.key().link("networks")),
		AutoCreateSubnetworks: proto.Bool(c.resources.isAutoMode(c.name)),
	}, nil
}

// getSubnetwork handles subnetworks.get. A network in auto mode has a subnetwork of its own name in each region.
// https://cloud.google.com/compute/docs/reference/rest/v1/subnetworks/get
func getSubnetwork(c *call) (any, error) {
	network, found := c.resources.subnetworks[subnetworkKey{base(c.scope), c.name}]
	if c.resources.isAutoMode(c.name) {
		network = c.name
		found = true
	}
	if !found {
		return nil, notFound(c.key().path("subnetworks"))
	}
	return &computepb.Subnetwork{
		Kind: proto.String("compute#subnetwork"), Name: &c.name, SelfLink: proto.String(c.key().link("subnetworks")),
		Network: proto.String(key{c.project, "global", network}.link("networks")),
	}, nil
}
