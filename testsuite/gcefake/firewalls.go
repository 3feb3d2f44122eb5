package gcefake

import (
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// insertFirewall handles firewalls.insert. Firewalls have no fingerprint, so the last write
// wins.
// https://cloud.google.com/compute/docs/reference/rest/v1/firewalls
func insertFirewall(c *call) (any, error) {
	var msg computepb.Firewall
	if err := c.decodeResource(&msg, msg.GetName); err != nil {
		return nil, err
	}
	if op, err := c.priorOperation(); op != nil || err != nil {
		return opMessage(op), err
	}
	if _, taken := c.resources.firewalls[c.key()]; taken {
		return nil, alreadyExists(c.key().path("firewalls"))
	}
	if err := c.checkFirewall(&msg); err != nil {
		return nil, err
	}
	k := c.key()
	msg.Kind, msg.Id = proto.String("compute#firewall"), c.nextID()
	msg.SelfLink, msg.CreationTimestamp = proto.String(k.link("firewalls")), timestamp(c.now)
	if msg.Priority == nil {
		msg.Priority = proto.Int32(1000)
	}
	if msg.Direction == nil {
		msg.Direction = proto.String("INGRESS")
	}
	if msg.GetNetwork() == "" {
		msg.Network = proto.String("global/networks/default")
	}
	msg.Network = proto.String(host + "projects/" + c.project + "/global/networks/" + base(msg.GetNetwork()))
	c.resources.firewalls[k] = &msg
	return c.beginOperation(operationSpec{
		kind: "insert", target: k, collection: "firewalls", id: msg.Id,
		onDone: func(failed bool) {
			if failed && c.resources.firewalls[k].GetId() == msg.GetId() {
				delete(c.resources.firewalls, k)
			}
		},
	}).msg, nil
}

// checkFirewall requires a network of the same project, one address family, and exactly one of
// allowed and denied.
func (c *call) checkFirewall(msg *computepb.Firewall) error {
	if (len(msg.GetAllowed()) == 0) == (len(msg.GetDenied()) == 0) {
		return badRequest("Invalid value for field 'resource.allowed': ''. One of allowed and denied must be given.")
	}
	if c.projectOf(msg.GetNetwork()) != c.project { // kubernetes/ingress-gce#1085
		return invalidField("resource.network", msg.GetNetwork(),
			"Cross project referencing is not allowed for this resource.")
	}
	if mixesFamilies(msg.GetSourceRanges()) {
		return badRequest("Mixture of IPv4 and IPv6 in the same rule is not allowed.")
	}
	if network := base(msg.GetNetwork()); network != "" && !c.resources.networks[network] {
		return notFound("projects/" + c.project + "/global/networks/" + network)
	}
	for _, allowed := range msg.GetAllowed() {
		if allowed.GetIPProtocol() == "" {
			return badRequest("Invalid value for field 'resource.allowed[0].IPProtocol': ''. A protocol is required.")
		}
	}
	return nil
}

func mixesFamilies(ranges []string) bool {
	ipv4 := slices.DeleteFunc(slices.Clone(ranges), func(cidr string) bool { return strings.Contains(cidr, ":") })
	return len(ipv4) > 0 && len(ipv4) < len(ranges)
}

// AddDefaultRules adds the rules that the default network of a new project has.
// https://cloud.google.com/firewall/docs/firewalls#more_rules_default_vpc
func (s *Server) AddDefaultRules(project string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	allow := func(protocol string, ports ...string) *computepb.Allowed {
		return &computepb.Allowed{IPProtocol: &protocol, Ports: ports}
	}
	add := func(name, source string, allowed ...*computepb.Allowed) {
		k := key{project, "global", name}
		s.resources.firewalls[k] = &computepb.Firewall{
			Kind: proto.String("compute#firewall"), Id: s.nextID(), Name: &name, SelfLink: proto.String(k.link("firewalls")),
			Network:   proto.String(key{project, "global", "default"}.link("networks")),
			Direction: proto.String("INGRESS"), Priority: proto.Int32(65534), SourceRanges: []string{source}, Allowed: allowed,
		}
	}
	add("default-allow-icmp", "0.0.0.0/0", allow("icmp"))
	add("default-allow-internal", "10.128.0.0/9", allow("tcp", "0-65535"), allow("udp", "0-65535"), allow("icmp"))
	add("default-allow-rdp", "0.0.0.0/0", allow("tcp", "3389"))
	add("default-allow-ssh", "0.0.0.0/0", allow("tcp", "22"))
}

func (c *call) firewall() (*computepb.Firewall, error) {
	if f, ok := c.resources.firewalls[c.key()]; ok {
		return f, nil
	}
	return nil, notFound(c.key().path("firewalls"))
}

func getFirewall(c *call) (any, error) {
	f, err := c.firewall()
	if err != nil {
		return nil, err
	}
	return f, nil
}

func listFirewalls(c *call) (any, error) {
	var all []entry
	for k, f := range c.resources.firewalls {
		if k.project == c.project {
			all = append(all, entry{k, f})
		}
	}
	return c.list("compute#firewallList", all)
}

// patchFirewall handles firewalls.patch. It replaces the fields sent and does not merge lists.
// https://cloud.google.com/compute/docs/reference/rest/v1/firewalls/patch
func patchFirewall(c *call) (any, error) {
	return c.changeFirewall("patch", func(current, sent *computepb.Firewall) {
		sent.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
			current.ProtoReflect().Set(field, value)
			return true
		})
	})
}

// updateFirewall handles firewalls.update, which replaces every writable field.
// https://cloud.google.com/compute/docs/reference/rest/v1/firewalls/update
func updateFirewall(c *call) (any, error) {
	return c.changeFirewall("update", func(current, sent *computepb.Firewall) {
		sent.Kind, sent.Id, sent.SelfLink = current.Kind, current.Id, current.SelfLink
		sent.CreationTimestamp, sent.Name = current.CreationTimestamp, current.Name
		proto.Reset(current)
		proto.Merge(current, sent)
	})
}

func (c *call) changeFirewall(kind string, change func(current, sent *computepb.Firewall)) (any, error) {
	var sent computepb.Firewall
	if err := c.decodeBody(&sent); err != nil {
		return nil, err
	}
	if op, err := c.priorOperation(); op != nil || err != nil {
		return opMessage(op), err
	}
	f, err := c.firewall()
	if err != nil {
		return nil, err
	}
	if name := sent.GetName(); name != "" && name != c.name {
		return nil, invalidField("resource.name", name, "A name cannot be changed.")
	}
	changed := proto.CloneOf(f)
	change(changed, &sent)
	if err := c.checkFirewall(changed); err != nil {
		return nil, err
	}
	c.resources.firewalls[c.key()] = changed
	return c.beginOperation(operationSpec{kind: kind, target: c.key(), collection: "firewalls", id: f.Id}).msg, nil
}

// deleteFirewall handles firewalls.delete. The rule is readable until the operation is done.
func deleteFirewall(c *call) (any, error) {
	if op, err := c.priorOperation(); op != nil || err != nil {
		return opMessage(op), err
	}
	f, err := c.firewall()
	if err != nil {
		return nil, err
	}
	k := c.key()
	return c.beginOperation(operationSpec{
		kind: "delete", target: k, collection: "firewalls", id: f.Id,
		onDone: func(failed bool) {
			if !failed && c.resources.firewalls[k].GetId() == f.GetId() {
				delete(c.resources.firewalls, k)
			}
		},
	}).msg, nil
}
