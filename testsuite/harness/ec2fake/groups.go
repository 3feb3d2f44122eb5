package ec2fake

import (
	"slices"
)

// group is copied into responses, so Rules is replaced, never modified.
type group struct {
	ID    string `xml:"groupId"`
	Name  string `xml:"groupName"`
	VPC   string `xml:"vpcId"`
	Rules []Rule `xml:"ipPermissions>item"`
	Tags  []tag  `xml:"tagSet>item"`

	lagging
	region string
}

// Rule is an ingress rule for one IPv4 range.
type Rule struct {
	Protocol string `xml:"ipProtocol"`
	FromPort string `xml:"fromPort,omitempty"`
	ToPort   string `xml:"toPort,omitempty"`
	CIDR     string `xml:"ipRanges>item>cidrIp"`
}

func (q query) rules() (rules []Rule) {
	for _, p := range q.structs("IpPermissions") {
		for _, r := range p.structs("IpRanges") {
			rules = append(rules, Rule{p.Get("IpProtocol"), p.Get("FromPort"), p.Get("ToPort"), r.Get("CidrIp")})
		}
	}
	return rules
}

func (s *Server) findGroup(region, id string) (*group, *Error) {
	for _, g := range s.groups {
		if g.region == region && g.ID == id && g.visible() {
			return g, nil
		}
	}
	return nil, clientError("InvalidGroup.NotFound", "The security group '%s' does not exist", id)
}

func (s *Server) createGroup(q query) (response, *Error) {
	tags, err := q.tags("security-group")
	if err != nil {
		return response{}, err
	}
	name, vpc := q.Get("GroupName"), q.Get("VpcId")
	switch {
	case q.Get("GroupDescription") == "":
		return response{}, clientError("MissingParameter", "The request must contain the parameter groupDescription")
	case slices.ContainsFunc(s.groups, func(g *group) bool { return g.VPC == vpc && g.Name == name }):
		return response{}, clientError("InvalidGroup.Duplicate",
			"The security group '%s' already exists for VPC '%s'", name, vpc)
	}
	g := &group{ID: s.newID("sg"), Name: name, VPC: vpc, Tags: tags, lagging: lagging{s.lag}, region: q.region}
	s.groups = append(s.groups, g)
	return response{GroupID: g.ID}, nil
}

func (s *Server) describeGroups(q query) (response, *Error) {
	filters, err := q.filters("group-name", "vpc-id")
	if err != nil {
		return response{}, err
	}
	found := new(list[group])
	for _, g := range s.groups {
		fields := map[string]string{"group-name": g.Name, "vpc-id": g.VPC}
		if g.region == q.region && filters.match(g.Tags, fields) && g.visible() {
			found.Items = append(found.Items, *g)
		}
	}
	return response{Groups: found}, nil
}

func (s *Server) authorizeIngress(q query) (response, *Error) {
	g, err := s.findGroup(q.region, q.Get("GroupId"))
	if err != nil {
		return response{}, err
	}
	rules := slices.Clone(g.Rules)
	for _, r := range q.rules() {
		if slices.Contains(rules, r) {
			return response{}, clientError("InvalidPermission.Duplicate", "the specified rule %v already exists", r)
		}
		rules = append(rules, r)
	}
	if len(rules) > 60 {
		return response{}, clientError("RulesPerSecurityGroupLimitExceeded",
			"The maximum number of rules per security group has been reached.")
	}
	g.Rules = rules
	return response{Return: true}, nil
}

func (s *Server) revokeIngress(q query) (response, *Error) {
	g, err := s.findGroup(q.region, q.Get("GroupId"))
	if err != nil {
		return response{}, err
	}
	rules := slices.Clone(g.Rules)
	for _, r := range q.rules() {
		n := slices.Index(rules, r)
		if n < 0 {
			return response{}, clientError("InvalidPermission.NotFound",
				"The specified rule does not exist in this security group.")
		}
		rules = slices.Delete(rules, n, n+1)
	}
	g.Rules = rules
	return response{Return: true}, nil
}

func (s *Server) deleteGroup(q query) (response, *Error) {
	g, err := s.findGroup(q.region, q.Get("GroupId"))
	if err != nil {
		return response{}, err
	}
	if slices.ContainsFunc(s.instances, func(i *instance) bool { return slices.Contains(i.Groups, groupRef{g.ID}) }) {
		return response{}, clientError("DependencyViolation", "resource %s has a dependent object", g.ID)
	}
	s.groups = slices.DeleteFunc(s.groups, func(other *group) bool { return other == g })
	return response{Return: true}, nil
}
