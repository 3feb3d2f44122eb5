package kvm

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"io"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/providers/kvm/internal/seed"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

func (c *creator) lookupVolume(name string) (libvirt.StorageVol, error) {
	return c.client.StorageVolLookupByName(c.pool, name)
}

func (c *creator) ensureMarksVolume() error {
	name, err := volumeMarks{c.plan.Name, c.plan.UID, c.plan.Installation, c.plan.Owner}.volumeName()
	if err != nil {
		return err
	}
	if _, err := c.lookupVolume(name); !isNoVolume(err) {
		return err
	}
	text, err := volumeXML(name, formatRaw, 0)
	if err != nil {
		return err
	}
	_, err = c.createVolume(name, text)
	return err
}

// createVolume creates a volume. If it already exists, createVolume returns a transient error,
// after refreshing the pool if necessary so that a retry finds the volume.
func (c *creator) createVolume(name, text string) (libvirt.StorageVol, error) {
	vol, err := c.client.StorageVolCreateXML(c.pool, text, 0)
	if !isVolumeExists(err) {
		return vol, err
	}
	if found, lookupErr := c.lookupVolume(name); lookupErr == nil {
		return found, providerkit.Transientf("volume %s: %w: %w", name, errConcurrentCreate, err)
	}
	if refreshErr := c.client.StoragePoolRefresh(c.pool, 0); refreshErr != nil {
		return vol, refreshErr
	}
	return vol, providerkit.Transientf("volume %s exists but was not listed in its pool; refreshed the pool: %w",
		name, err)
}

// maxUnusedOverlaySize is the largest allocation, in bytes, of an overlay that was never written
// to.
const maxUnusedOverlaySize = 1 << 20

// ensureOverlay creates the disk and returns its path. It reuses a disk left by a crash only if
// that is unmodified, because a guest would otherwise inherit the previous guest's
// configuration.
func (c *creator) ensureOverlay(base baseVolume) (string, error) {
	name, size := overlayName(c.plan.Name), max(c.plan.machine.disk, base.size)
	vol, err := c.lookupVolume(name)
	if err == nil {
		text, err := c.client.StorageVolGetXMLDesc(vol, 0)
		if err != nil {
			return "", err
		}
		current, capacity, allocation, err := parseVolume(text)
		if err != nil {
			return "", err
		}
		if current == base.backing && capacity == size && allocation <= maxUnusedOverlaySize {
			return c.client.StorageVolGetPath(vol)
		}
		err = c.discard(vol)
		if err != nil {
			return "", err
		}
	} else if !isNoVolume(err) {
		return "", err
	}

	text, err := overlayXML(name, size, base.backing)
	if err != nil {
		return "", err
	}
	if vol, err = c.createVolume(name, text); err != nil {
		return "", err
	}
	return c.client.StorageVolGetPath(vol)
}

// discard deletes a stale volume unless the domain has started in the meantime. libvirt would
// allow deleting a disk that is in use.
func (c *creator) discard(vol libvirt.StorageVol) error {
	dom, err := c.client.DomainLookupByName(c.plan.Name)
	if err == nil {
		state, _, err := c.client.DomainGetState(dom, 0)
		if err != nil {
			return err
		}
		if state != int32(libvirt.DomainShutoff) {
			return providerkit.Transientf("the domain was started: %w", errConcurrentCreate)
		}
	} else if !isNoDomain(err) {
		return err
	}
	if err := c.client.StorageVolDelete(vol, 0); err != nil && !isNoVolume(err) {
		return err
	}
	return nil
}

// writeSeed uploads the seed image and returns its path. It replaces an existing seed, which may
// be incomplete.
func (c *creator) writeSeed() (string, error) {
	image, err := c.seedISO()
	if err != nil {
		return "", err
	}
	name := seedName(c.plan.Name)
	vol, err := c.lookupVolume(name)
	if err == nil {
		err = c.discard(vol)
	}
	if err != nil && !isNoVolume(err) {
		return "", err
	}
	text, err := volumeXML(name, formatRaw, uint64(len(image)))
	if err != nil {
		return "", err
	}
	if vol, err = c.createVolume(name, text); err != nil {
		return "", err
	}
	if err := c.upload(vol, image); err != nil {
		return "", err
	}
	return c.client.StorageVolGetPath(vol)
}

func (c *creator) seedISO() ([]byte, error) {
	sum := sha256.Sum256(c.plan.CloudInit)
	return seed.Seed{
		InstanceID: seed.InstanceID(c.plan.UID, c.plan.Attempt, hex.EncodeToString(sum[:])),
		Hostname:   c.plan.Name, UserData: c.plan.CloudInit, VendorData: seed.AgentVendorData(),
	}.ISO()
}

// upload writes data to vol and verifies it by reading it back. go-libvirt can report success
// when the disk is full or the stream ends early.
func (c *creator) upload(vol libvirt.StorageVol, data []byte) error {
	size := uint64(len(data))
	if err := c.client.StorageVolUpload(vol, &chunkReader{bytes.NewReader(data)}, 0, size, 0); err != nil {
		return err
	}
	want, got := sha256.Sum256(data), &countingHash{Hash: sha256.New()}
	if err := c.client.StorageVolDownload(vol, got, 0, size, 0); err != nil {
		return err
	}
	if got.bytes == size && bytes.Equal(want[:], got.Sum(nil)) {
		return nil
	}
	if r, err := readCapacity(c.client, c.host.Pool); err == nil && r.pool < size {
		return providerkit.Quotaf("the pool of host %s is full: volume %s failed verification", c.host.Name, vol.Name)
	}
	return providerkit.Transientf("volume %s failed verification: read back %d of %d bytes", vol.Name, got.bytes, size)
}

// countingHash counts the bytes it hashes.
type countingHash struct {
	hash.Hash
	bytes uint64
}

func (d *countingHash) Write(data []byte) (int, error) {
	d.bytes += uint64(len(data))
	return d.Hash.Write(data)
}

// chunkReader limits the size of each read. With larger packets go-libvirt can miss an error
// from the server.
type chunkReader struct{ io.Reader }

func (s *chunkReader) Read(dst []byte) (int, error) {
	const chunkSize = 256 << 10
	return s.Reader.Read(dst[:min(len(dst), chunkSize)])
}
