package gcefake

import (
	"fmt"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

// disk is a zonal persistent disk.
type disk struct {
	key
	msg *computepb.Disk
}

// newDisks builds the disks described by initializeParams and attaches them to msg. A disk's
// name defaults to the instance's. If it is taken, the insert fails with a 409 about the disk.
// https://cloud.google.com/compute/docs/reference/rest/v1/instances/insert
func (c *call) newDisks(msg *computepb.Instance) ([]*disk, error) {
	if len(msg.GetDisks()) == 0 || !msg.GetDisks()[0].GetBoot() {
		return nil, badRequest("Invalid value for field 'resource.disks': ''. A boot disk is required.")
	}
	var out []*disk
	for n, attached := range msg.GetDisks() {
		d, err := c.newDisk(n, attached)
		if err != nil {
			return nil, err
		}
		params := attached.GetInitializeParams()
		d.msg.Labels, d.msg.Description = params.GetLabels(), params.Description
		attached.InitializeParams = nil // input only
		attached.Kind = proto.String("compute#attachedDisk")
		attached.Source, attached.DiskSizeGb = d.msg.SelfLink, d.msg.SizeGb
		out = append(out, d)
	}
	return out, nil
}

func (c *call) newDisk(n int, attached *computepb.AttachedDisk) (*disk, error) {
	params := attached.GetInitializeParams()
	if params == nil {
		return nil, badRequest("Invalid value for field 'resource.disks[%d]': ''. "+
			"gcefake makes disks from initializeParams only.", n)
	}
	k := key{c.project, c.scope, params.GetDiskName()}
	if k.name == "" {
		k.name = c.name
		if n > 0 {
			k.name = fmt.Sprintf("%s-%d", c.name, n)
		}
	}
	if _, taken := c.resources.disks[k]; taken {
		return nil, alreadyExists(k.path("disks"))
	}
	image, err := c.image(params.GetSourceImage())
	if err != nil {
		return nil, err
	}
	size := params.GetDiskSizeGb()
	if size == 0 {
		size = image.GetDiskSizeGb()
	}
	if size < image.GetDiskSizeGb() {
		return nil, invalidField(fmt.Sprintf("resource.disks[%d].initializeParams.diskSizeGb", n), fmt.Sprint(size),
			fmt.Sprintf("Requested disk size cannot be smaller than the image size (%d GB)", image.GetDiskSizeGb()))
	}
	kind, err := c.diskType(n, params.GetDiskType())
	if err != nil {
		return nil, err
	}
	return c.makeDisk(k, kind, size, image.GetSelfLink()), nil
}

// diskType validates a disk type name or URL and returns the full URL.
func (c *call) diskType(n int, value string) (string, error) {
	name := base(value)
	if value == "" {
		name = "pd-standard"
	}
	if !strings.HasPrefix(name, "pd-") && !strings.HasPrefix(name, "hyperdisk-") {
		return "", invalidField(fmt.Sprintf("resource.disks[%d].initializeParams.diskType", n), value,
			"The referenced diskType resource cannot be found.")
	}
	return host + "projects/" + c.project + "/" + c.scope + "/diskTypes/" + name, nil
}

func (s *Server) makeDisk(k key, kind string, size int64, image string) *disk {
	d := &disk{key: k, msg: &computepb.Disk{
		Kind: proto.String("compute#disk"), Id: s.nextID(), Name: &k.name, SizeGb: &size, Type: &kind,
		Status: proto.String("READY"), CreationTimestamp: timestamp(s.now), SelfLink: proto.String(k.link("disks")),
		Zone: proto.String(host + "projects/" + k.project + "/" + k.scope), LabelFingerprint: fingerprint(s.nextID()),
	}}
	if image != "" {
		d.msg.SourceImage = &image
	}
	return d
}

func (c *call) diskEntries(scope string) []entry {
	var all []entry
	for k, d := range c.resources.disks {
		if k.project == c.project && (scope == "" || k.scope == scope) {
			all = append(all, entry{k, d.msg})
		}
	}
	return all
}

func getDisk(c *call) (any, error) {
	if d, ok := c.resources.disks[c.key()]; ok {
		return d.msg, nil
	}
	return nil, notFound(c.key().path("disks"))
}

func listDisks(c *call) (any, error) { return c.list("compute#diskList", c.diskEntries(c.scope)) }

func aggregateDisks(c *call) (any, error) {
	return c.aggregate("compute#diskAggregatedList", "disks", c.diskEntries(""))
}

// deleteDisk handles disks.delete. An attached disk is rejected as in
// testdata/create-400-disk-in-use.json.
// https://cloud.google.com/compute/docs/reference/rest/v1/disks/delete
func deleteDisk(c *call) (any, error) {
	if op, err := c.priorOperation(); op != nil || err != nil {
		return opMessage(op), err
	}
	d, ok := c.resources.disks[c.key()]
	if !ok {
		return nil, notFound(c.key().path("disks"))
	}
	if users := d.msg.GetUsers(); len(users) > 0 {
		return nil, apiError(400, "resourceInUseByAnotherResource", "The disk resource '%s' is already being used by '%s'",
			d.path("disks"), trimHost(users[0]))
	}
	return c.beginOperation(operationSpec{
		kind: "delete", target: d.key, collection: "disks", id: d.msg.Id,
		onDone: func(failed bool) {
			if !failed && c.resources.disks[d.key] == d {
				delete(c.resources.disks, d.key)
			}
		},
	}).msg, nil
}
