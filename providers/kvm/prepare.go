package kvm

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/image"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

func (i ImageConfig) entry(key string) image.Entry {
	e := image.Entry{Name: key, URL: i.URL, SHA256: i.SHA256, Format: i.Format}
	if i.File != "" {
		e.URL = i.File
	}
	return e
}

// Prepare uploads the request's base image to the host that Create will choose. It uses a
// dedicated connection and has no overall timeout.
func (p *Provider) Prepare(ctx context.Context, req providers.CreateRequest) error {
	h, err := p.prepare(ctx, req)
	if err != nil {
		return p.fail(ctx, providers.OpPrepare, req.Name, err)
	}
	p.report(ctx, providers.OpPrepare, formatID(h.Name, req.Name), slog.String("image", req.Placement.Image))
	return nil
}

func (p *Provider) prepare(ctx context.Context, req providers.CreateRequest) (*host, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	plan, err := p.plan(req)
	if err != nil {
		return nil, err
	}
	ctx = withNameAttr(ctx, req.Name)
	h, err := p.place(ctx, plan)
	if err != nil {
		return nil, err
	}
	pool, err := p.client(ctx, h, h.link.Do).StoragePoolLookupByName(h.Pool)
	if err != nil {
		return nil, err
	}
	return h, p.images.Fetch(ctx, image.Host{
		Name: h.Name, Pool: pool,
		Do: func(ctx context.Context, fn func(image.API) error) error {
			return h.link.Probe(ctx, func(a api) error { return fn(a) })
		},
	}, plan.image)
}

// baseVolume is the backing volume of an overlay.
type baseVolume struct {
	backing
	size uint64 // virtual size in bytes
}

// findBase returns the base image on the host, or a NotPreparedError if it is missing.
func (c *creator) findBase() (baseVolume, error) {
	vol, found, err := c.findImage()
	if err != nil {
		return baseVolume{}, err
	}
	if !found {
		return baseVolume{}, providerkit.Transientf("%w", &providers.NotPreparedError{
			What: "image " + c.plan.image.Name + " on host " + c.host.Name,
		})
	}
	path, err := c.client.StorageVolGetPath(vol)
	if err != nil {
		return baseVolume{}, err
	}
	size, err := c.virtualSize(vol)
	if err == nil && c.plan.machine.disk != 0 && c.plan.machine.disk < size {
		return baseVolume{}, providerkit.Permanentf(
			"machineTypes.%s.disk: %d MiB is less than the %d MiB of image %q; increase it",
			c.plan.Placement.MachineType, c.plan.machine.disk>>20, size>>20, c.plan.image.Name)
	}
	return baseVolume{backing{path, c.plan.image.Format}, size}, err
}

// A qcow2 header starts with a magic number and holds the virtual size as a big-endian uint64.
const (
	qcow2Magic      = "QFI\xfb"
	qcow2SizeOffset = 24
	qcow2HeaderSize = qcow2SizeOffset + 8
)

// virtualSize returns the disk size that a guest sees. It reads the file header, because libvirt
// treats an uploaded image as raw until the pool is refreshed.
func (c *creator) virtualSize(vol libvirt.StorageVol) (uint64, error) {
	if c.plan.image.Format == formatRaw {
		_, _, length, err := c.client.StorageVolGetInfoFlags(vol, uint32(libvirt.StorageVolGetPhysical))
		return length, err
	}
	header := prefixWriter{size: qcow2HeaderSize}
	if err := c.client.StorageVolDownload(vol, &header, 0, qcow2HeaderSize, 0); err != nil {
		return 0, err
	}
	data := header.kept
	if len(data) < qcow2HeaderSize || !bytes.HasPrefix(data, []byte(qcow2Magic)) {
		return 0, providerkit.Permanentf("images.%s.format: the file is not in %s format", c.plan.image.Name, formatQCOW2)
	}
	return binary.BigEndian.Uint64(data[qcow2SizeOffset:]), nil
}

// imageErrorClass returns the class of err if it is an *image.Error.
func imageErrorClass(err error) (providers.Class, bool) {
	imageErr, ok := errors.AsType[*image.Error](err)
	if !ok {
		return "", false
	}
	return imageErr.Class, true
}

// prefixWriter keeps the first size bytes, because go-libvirt passes on more than a download has asked for. It
// discards the rest without an error, which would leave the stream unread.
type prefixWriter struct {
	size int
	kept []byte
}

func (w *prefixWriter) Write(p []byte) (int, error) {
	room := w.size - len(w.kept)
	w.kept = append(w.kept, p[:min(len(p), room)]...)
	return len(p), nil
}
