package image

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// API is the subset of *libvirt.Libvirt that this package uses.
type API interface {
	StoragePoolGetInfo(pool libvirt.StoragePool) (state uint8, capacity, allocation, available uint64, err error)
	StoragePoolListAllVolumes(pool libvirt.StoragePool, needResults int32, flags uint32) (
		volumes []libvirt.StorageVol, count uint32, err error)
	StoragePoolRefresh(pool libvirt.StoragePool, flags uint32) error
	StorageVolLookupByName(pool libvirt.StoragePool, name string) (libvirt.StorageVol, error)
	StorageVolCreateXML(pool libvirt.StoragePool, xml string, flags libvirt.StorageVolCreateFlags) (
		libvirt.StorageVol, error)
	StorageVolDelete(volume libvirt.StorageVol, flags libvirt.StorageVolDeleteFlags) error
	StorageVolGetInfoFlags(volume libvirt.StorageVol, flags uint32) (kind int8, capacity, allocation uint64, err error)
	StorageVolUpload(volume libvirt.StorageVol, from io.Reader, offset, length uint64,
		flags libvirt.StorageVolUploadFlags) error
	StorageVolDownload(volume libvirt.StorageVol, to io.Writer, offset, length uint64,
		flags libvirt.StorageVolDownloadFlags) error
}

var _ API = (*libvirt.Libvirt)(nil)

// completeSuffix names the empty marker volume that is created once an image is verified.
// libvirt cannot rename volumes and a copy could be interrupted, but creating an empty file is
// atomic.
const completeSuffix = ".complete"

// Find returns the image's volume and true if the image is complete. Overlays must use
// entry.Format as the backing format, because the format that the pool reports is unreliable.
func Find(ctx context.Context, api API, pool libvirt.StoragePool, entry Entry) (libvirt.StorageVol, bool, error) {
	if err := ctx.Err(); err != nil {
		return libvirt.StorageVol{}, false, err
	}
	// Check the marker first: a new fetch removes a stale marker before it creates the volume.
	for _, name := range []string{entry.Volume() + completeSuffix, entry.Volume()} {
		volume, found, err := lookup(api, pool, name)
		if err != nil || !found {
			return libvirt.StorageVol{}, false, err
		}
		if name == entry.Volume() {
			return volume, true, nil
		}
	}
	return libvirt.StorageVol{}, false, nil
}

func lookup(api API, pool libvirt.StoragePool, name string) (libvirt.StorageVol, bool, error) {
	volume, err := api.StorageVolLookupByName(pool, name)
	if hasCode(err, libvirt.ErrNoStorageVol) {
		return libvirt.StorageVol{}, false, nil
	}
	return volume, err == nil, err
}

// create creates an empty volume, or returns the existing one with isNew false.
func create(api API, pool libvirt.StoragePool, name string) (volume libvirt.StorageVol, isNew bool, err error) {
	description := libvirtxml.StorageVolume{
		Name:     name,
		Capacity: &libvirtxml.StorageVolumeSize{Unit: "bytes", Value: 0},
		Target: &libvirtxml.StorageVolumeTarget{
			Format: &libvirtxml.StorageVolumeTargetFormat{Type: FormatRaw},
			// QEMU runs as another user, and several guests read one base.
			Permissions: &libvirtxml.StorageVolumeTargetPermissions{Mode: "0644"},
		},
	}
	xml, err := description.Marshal()
	if err != nil {
		return libvirt.StorageVol{}, false, err
	}
	volume, err = api.StorageVolCreateXML(pool, xml, 0)
	switch {
	case hasCode(err, libvirt.ErrStorageVolExist):
		volume, _, err = lookup(api, pool, name)
		return volume, false, err
	case hasCode(err, libvirt.ErrOperationInvalid) && strings.Contains(err.Error(), "already exists"):
		return refreshAndLookup(api, pool, name)
	}
	return volume, err == nil, err
}

// refreshAndLookup finds a volume whose file exists but is not yet listed in the pool.
func refreshAndLookup(api API, pool libvirt.StoragePool, name string) (
	volume libvirt.StorageVol, isNew bool, err error,
) {
	if err := api.StoragePoolRefresh(pool, 0); err != nil {
		return libvirt.StorageVol{}, false, err
	}
	volume, err = api.StorageVolLookupByName(pool, name)
	return volume, false, err
}

// remove deletes a volume if it exists.
func remove(api API, pool libvirt.StoragePool, name string) error {
	volume, found, err := lookup(api, pool, name)
	if err != nil || !found {
		return err
	}
	if err := api.StorageVolDelete(volume, 0); !hasCode(err, libvirt.ErrNoStorageVol) {
		return err
	}
	return nil
}

// storedSize returns the length of a volume's file. Volumes start empty, so this is the number
// of bytes uploaded.
func storedSize(api API, volume libvirt.StorageVol) (int64, error) {
	_, _, physical, err := api.StorageVolGetInfoFlags(volume, uint32(libvirt.StorageVolGetPhysical))
	return int64(physical), err //nolint:gosec // no file has 2^63 bytes
}

func hasCode(err error, code libvirt.ErrorNumber) bool {
	libvirtErr, ok := errors.AsType[libvirt.Error](err)
	return ok && libvirtErr.Code == uint32(code) //nolint:gosec // libvirt's numbers are small
}

// listVolumes returns the sorted names of the volumes that start with prefix.
func listVolumes(api API, pool libvirt.StoragePool, prefix string) ([]string, error) {
	volumes, _, err := api.StoragePoolListAllVolumes(pool, 1, 0)
	if err != nil {
		return nil, err
	}
	found := []string{}
	for _, volume := range volumes {
		if strings.HasPrefix(volume.Name, prefix) {
			found = append(found, volume.Name)
		}
	}
	slices.Sort(found)
	return found, nil
}
