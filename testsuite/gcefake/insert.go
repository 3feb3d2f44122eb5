package gcefake

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

// nameRule applies to all resource names. See testdata/create-400-name.json.
const nameRule = `(?:[a-z](?:[-a-z0-9]{0,61}[a-z0-9])?)`

var resourceName = regexp.MustCompile("^" + nameRule + "$")

// maxMetadata is the limit of one metadata value, in characters. See
// testdata/create-400-metadata-too-large.json.
const maxMetadata = 256 << 10

// insertInstance handles instances.insert. Validation fails synchronously, while quota and most
// capacity errors are reported by the operation.
// https://cloud.google.com/compute/docs/reference/rest/v1/instances/insert
func insertInstance(c *call) (any, error) {
	var msg computepb.Instance
	if err := c.decodeResource(&msg, msg.GetName); err != nil {
		return nil, err
	}
	if op, err := c.priorOperation(); op != nil || err != nil {
		return opMessage(op), err
	}
	for _, check := range []func(*computepb.Instance) error{
		c.checkTaken, c.checkMachine, c.checkNetworks, c.checkMetadata, c.checkLabels,
	} {
		if err := check(&msg); err != nil {
			return nil, err
		}
	}
	disks, err := c.newDisks(&msg)
	if err != nil {
		return nil, err
	}
	if err := c.checkCapacity(); err != nil {
		return nil, err
	}
	return c.accept(&msg, disks).msg, nil
}

// accept stores the instance and its disks. They are removed if the operation fails, except that
// LeaveDisks preserves the disks.
func (c *call) accept(msg *computepb.Instance, disks []*disk) *operation {
	i := c.newInstance(msg)
	failed := c.overQuota(i, disks)
	for _, d := range disks {
		d.msg.Users = []string{i.link("instances")}
		c.resources.disks[d.key] = d
	}
	c.resources.instances[i.key] = i
	c.recordHistory(i, true)
	i.insert = c.beginOperation(operationSpec{
		kind: "insert", target: i.key, collection: "instances", id: i.msg.Id, failure: failed,
		onDone: func(failed bool) {
			if failed && i.deletes == 0 {
				c.remove(i)
			}
		},
	})
	c.boot(i)
	if i.insert.failure != nil {
		// The instance never boots. Users report that one in a sold-out zone shows as STOPPING before it
		// vanishes. They do not say for how long, so here it does for the second half of the operation.
		i.generation++
		c.scheduleStep(i, (c.pace.Pending+c.pace.Running)/2, func() { i.setStatus(Stopping) })
	}
	return i.insert
}

// newInstance fills in the server-assigned fields of msg.
func (c *call) newInstance(msg *computepb.Instance) *instance {
	i := &instance{key: c.key(), msg: msg, visibleAt: c.now.Add(c.pace.GetLag), listedAt: c.now.Add(c.pace.ListLag)}
	msg.Kind, msg.Id = proto.String("compute#instance"), c.nextID()
	i.serial = msg.GetId() - firstID
	msg.CreationTimestamp, msg.SelfLink = timestamp(c.now), proto.String(i.link("instances"))
	zoneURL := host + "projects/" + c.project + "/" + c.scope
	msg.Zone, msg.MachineType = &zoneURL, proto.String(zoneURL+"/machineTypes/"+base(msg.GetMachineType()))
	msg.LabelFingerprint, msg.Fingerprint = fingerprint(c.nextID()), fingerprint(c.nextID())
	if msg.Metadata == nil {
		msg.Metadata = &computepb.Metadata{}
	}
	msg.Metadata.Kind, msg.Metadata.Fingerprint = proto.String("compute#metadata"), fingerprint(c.nextID())
	if msg.Tags == nil {
		msg.Tags = &computepb.Tags{}
	}
	msg.Tags.Fingerprint = fingerprint(c.nextID())
	if msg.Scheduling == nil {
		msg.Scheduling = &computepb.Scheduling{}
	}
	if msg.Scheduling.ProvisioningModel == nil {
		msg.Scheduling.ProvisioningModel = proto.String("STANDARD")
	}
	c.initInterfaces(i)
	return i
}

// initInterfaces assigns interface names and internal addresses. External addresses are assigned
// once the instance runs.
func (c *call) initInterfaces(i *instance) {
	for n, nic := range i.msg.GetNetworkInterfaces() {
		nic.Kind, nic.Name = proto.String("compute#networkInterface"), proto.String(fmt.Sprintf("nic%d", n))
		nic.NetworkIP, nic.Fingerprint = proto.String(c.internalIP(i.serial, n)), fingerprint(c.nextID())
		for _, access := range nic.GetAccessConfigs() {
			access.Kind, access.NatIP = proto.String("compute#accessConfig"), nil
			if access.Type == nil {
				access.Type = proto.String("ONE_TO_ONE_NAT")
			}
			if access.Name == nil {
				access.Name = proto.String("External NAT")
			}
		}
	}
}

// checkTaken rejects a name in use, even by a hidden or deleting instance.
func (c *call) checkTaken(*computepb.Instance) error {
	if _, taken := c.resources.instances[c.key()]; taken {
		return alreadyExists(c.key().path("instances"))
	}
	return nil
}

// checkMachine follows testdata/create-400-machine-type.json.
func (c *call) checkMachine(msg *computepb.Instance) error {
	name := base(msg.GetMachineType())
	if want := c.scope + "/machineTypes/" + name; !hasPathSuffix(msg.GetMachineType(), want) {
		return invalidField("resource.machineType", msg.GetMachineType(), "The URL is malformed.")
	}
	if c.resources.machines[name] == 0 {
		return invalidField("resource.machineType", c.scope+"/machineTypes/"+name,
			fmt.Sprintf("Machine type with name '%s' does not exist in zone '%s'.", name, c.zone()))
	}
	return nil
}

func (c *call) checkNetworks(msg *computepb.Instance) error {
	if len(msg.GetNetworkInterfaces()) == 0 {
		return invalidField("resource.networkInterfaces", "", "At least one network interface is required.")
	}
	for n, nic := range msg.GetNetworkInterfaces() {
		network := nic.GetNetwork()
		if network != "" && !c.resources.networks[base(network)] {
			return notFound("projects/" + c.project + "/global/networks/" + base(network))
		}
		regionPath := "regions/" + regionOf(c.zone()) + "/subnetworks/"
		subnetwork := nic.GetSubnetwork()
		elsewhere := network != "" && c.projectOf(subnetwork) != c.projectOf(network)
		if subnetwork != "" && (elsewhere || !strings.Contains(subnetwork, regionPath)) {
			return invalidField(fmt.Sprintf("resource.networkInterfaces[%d].subnetwork", n), subnetwork,
				"The referenced subnetwork resource cannot be found.")
		}
	}
	return nil
}

func (c *call) checkMetadata(msg *computepb.Instance) error {
	for n, item := range msg.GetMetadata().GetItems() {
		if size := len([]rune(item.GetValue())); size > maxMetadata {
			return badRequest("Value for field 'resource.metadata.items[%d].value' is too large: "+
				"maximum size %d character(s); actual size %d.", n, maxMetadata, size)
		}
	}
	return nil
}

// Labels: https://cloud.google.com/compute/docs/labeling-resources#requirements.
var (
	labelKey   = regexp.MustCompile(`^[\p{Ll}\p{Lo}][\p{Ll}\p{Lo}\p{N}_-]{0,62}$`)
	labelValue = regexp.MustCompile(`^[\p{Ll}\p{Lo}\p{N}_-]{0,63}$`)
)

const maxLabels = 64

func (c *call) checkLabels(msg *computepb.Instance) error { return checkLabels(msg.GetLabels()) }

func checkLabels(labels map[string]string) error {
	if len(labels) > maxLabels {
		return apiError(http.StatusBadRequest, "invalid", "Labels are limited to %d per resource.", maxLabels)
	}
	for k, v := range labels {
		if !labelKey.MatchString(k) {
			return invalidField("resource.labels", k, "Label keys must match the following regex: '"+labelKey.String()+"'.")
		}
		if !labelValue.MatchString(v) {
			return invalidField("resource.labels", v, "Label values must match the following regex: '"+labelValue.String()+"'.")
		}
	}
	return nil
}
