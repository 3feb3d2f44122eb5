package ec2fake

import (
	"slices"
	"strconv"
	"time"
)

type volume struct {
	ID      string    `xml:"volumeId"`
	Status  string    `xml:"status"`
	Created time.Time `xml:"createTime"`
	Tags    []tag     `xml:"tagSet>item"`

	region              string
	instance            *instance
	deleteOnTermination bool
}

// createVolumes creates the image's volumes, with the overrides in the launch request.
func (s *Server) createVolumes(i *instance) *Error {
	tags, err := i.request.tags("volume")
	if err != nil {
		return err
	}
	for _, d := range i.image.Devices {
		if d.EBS == nil {
			continue
		}
		v := &volume{s.newID("vol"), "in-use", i.Launched, tags, i.region, i, d.EBS.DeleteOnTermination}
		for _, override := range i.request.structs("BlockDeviceMapping") {
			if override.Get("DeviceName") != d.Name {
				continue
			}
			if size, err := strconv.Atoi(override.Get("Ebs.VolumeSize")); err == nil && size < d.EBS.Size {
				return clientError("InvalidBlockDeviceMapping",
					"Volume of size %dGB is smaller than snapshot, expect size >= %dGB", size, d.EBS.Size)
			}
			v.deleteOnTermination = override.Get("Ebs.DeleteOnTermination") == "true"
		}
		s.volumes = append(s.volumes, v)
	}
	return nil
}

func (s *Server) describeVolumes(q query) (response, *Error) {
	filters, err := q.filters("status")
	if err != nil {
		return response{}, err
	}
	found := new(list[volume])
	for _, v := range s.volumes {
		if v.region == q.region && filters.match(v.Tags, map[string]string{"status": v.Status}) {
			found.Items = append(found.Items, *v)
		}
	}
	return response{Volumes: found}, nil
}

func (s *Server) deleteVolume(q query) (response, *Error) {
	id := q.Get("VolumeId")
	n := slices.IndexFunc(s.volumes, func(v *volume) bool { return v.region == q.region && v.ID == id })
	switch {
	case n < 0:
		return response{}, clientError("InvalidVolume.NotFound", "The volume '%s' does not exist.", id)
	case s.volumes[n].instance != nil:
		return response{}, clientError("VolumeInUse", "Volume %s is currently attached", id)
	}
	s.volumes = slices.Delete(s.volumes, n, n+1)
	return response{Return: true}, nil
}
