package ec2fake

import (
	"cmp"
	"encoding/base64"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
)

// runInstances launches one instance. It models only requests that give a network interface with a
// subnet, for which a client token is valid per zone.
func (s *Server) runInstances(q query) (response, *Error) {
	i, err := s.parseLaunch(q)
	if err != nil {
		return response{}, err
	}
	if q.dryRun() {
		return response{}, s.dryRunLaunch(i)
	}
	for _, earlier := range s.instances {
		if i.Token != "" && earlier.Token == i.Token && earlier.Zone == i.Zone {
			return replay(earlier, q)
		}
	}
	if err := cmp.Or(s.attachGroups(i), s.checkAccount(i), s.checkCapacity(i), s.createVolumes(i)); err != nil {
		s.volumes = slices.DeleteFunc(s.volumes, func(v *volume) bool { return v.instance == i })
		return response{}, err
	}
	i.ID, i.hiddenFor = s.newID("i"), s.lag
	i.failure, s.lateFailure = s.lateFailure, ""
	s.instances = append(s.instances, i)
	i.address = s.opts.Address(len(s.instances))
	return response{Instances: &list[instance]{[]instance{*i}}}, nil
}

// dryRunLaunch notices a zone that lacks the instance type, but neither capacity nor quotas.
func (s *Server) dryRunLaunch(i *instance) *Error {
	if s.zoneErrors[i.Zone] == "Unsupported" {
		return s.checkCapacity(i)
	}
	return cmp.Or(s.attachGroups(i), dryRunPassed())
}

var metadataKeyRE = regexp.MustCompile(`^[-\w+=,.@:]+$`)

// checkMetadataTags restricts the keys of tags that the instance can read from its metadata.
func (s *Server) checkMetadataTags(q query, tags []tag) *Error {
	setting := q.Get("MetadataOptions.InstanceMetadataTags")
	readable := setting == "enabled" || setting == "" && s.metadataTags
	for _, t := range tags {
		if readable && !metadataKeyRE.MatchString(t.Key) {
			return clientError("InvalidParameterValue", "'%s' is not a valid tag key.", t.Key)
		}
	}
	return nil
}

func replay(earlier *instance, q query) (response, *Error) {
	switch {
	case !maps.EqualFunc(earlier.request.Values, q.Values, slices.Equal):
		return response{}, clientError("IdempotentParameterMismatch",
			"Arguments on this idempotent request are inconsistent with arguments used in previous request(s).")
	case earlier.State == terminated:
		return response{}, clientError("IdempotentInstanceTerminated",
			"The client token you have provided is associated with a terminated instance.")
	}
	return response{Instances: &list[instance]{[]instance{*earlier}}}, nil
}

func (s *Server) parseLaunch(q query) (*instance, *Error) {
	network, subnetErr := findSubnet(q.region, q.Get("NetworkInterface.1.SubnetId"))
	image, imageErr := s.findImage(q.region, q.Get("ImageId"))
	tags, tagErr := q.tags("instance")
	if err := cmp.Or(subnetErr, imageErr, tagErr, s.checkMetadataTags(q, tags)); err != nil {
		return nil, err
	}
	machine := findInstanceType(q.Get("InstanceType"))
	userData, decodeErr := base64.StdEncoding.DecodeString(q.Get("UserData"))
	switch {
	case q.Get("MinCount") != "1" || q.Get("MaxCount") != "1":
		return nil, clientError("InvalidParameterValue", "The fake launches one instance at a time")
	case len(q.Get("ClientToken")) > 64:
		return nil, clientError("InvalidParameterValue", "The client token must be at most 64 characters")
	case decodeErr != nil:
		return nil, clientError("InvalidParameterValue", "Invalid BASE64 encoding of user data")
	case len(userData) > 16384:
		return nil, clientError("InvalidParameterValue", "User data is limited to 16384 bytes")
	case !slices.Contains(machine.Architectures, image.Architecture):
		return nil, clientError("InvalidParameterValue",
			"The architecture of the specified instance type does not match the architecture of the specified AMI.")
	}
	i := &instance{
		State: pending, Token: q.Get("ClientToken"), Zone: network.Zone, Tags: tags, Launched: now(),
		region: q.region, request: q, subnet: network, image: image, userData: userData,
		Market: q.Get("InstanceMarketOptions.MarketType"), created: now(),
	}
	return i.ofType(machine), nil
}

// now has millisecond resolution. EC2 reports whole seconds, which would make tests wait.
func now() time.Time { return time.Now().UTC().Truncate(time.Millisecond) }

func (s *Server) attachGroups(i *instance) *Error {
	for _, id := range i.request.strings("NetworkInterface.1.SecurityGroupId") {
		if id != DefaultGroup(i.region) || !i.subnet.Default {
			if g, err := s.findGroup(i.region, id); err != nil || g.VPC != i.subnet.VPC {
				return clientError("InvalidGroup.NotFound", "The security group '%s' does not exist in VPC '%s'",
					id, i.subnet.VPC)
			}
		}
		i.Groups = append(i.Groups, groupRef{id})
	}
	return nil
}

func (s *Server) checkCapacity(i *instance) *Error {
	code := s.zoneErrors[i.Zone]
	if code == "" {
		return nil
	}
	err := clientError(code, "The instance cannot be launched in the Availability Zone you requested (%s).", i.Zone)
	if strings.HasSuffix(code, "Capacity") {
		err.Status = http.StatusInternalServerError
	}
	return err
}
