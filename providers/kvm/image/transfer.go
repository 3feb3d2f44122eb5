package image

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/providers"
)

// transfer uploads the rest of the image, retrying while it makes progress. It returns the
// digest of the data sent, or "" if the transfer was resumed.
func (j *job) transfer(ctx context.Context) (sent string, err error) {
	for {
		dst, err := call(ctx, j.host, j.ensureVolume)
		if err != nil {
			return "", err
		}
		sent, err := j.transferOnce(ctx, dst)
		if !errors.Is(err, errInterrupted) {
			return sent, err
		}
		after, statErr := call(ctx, j.host, j.ensureVolume)
		restarted := after.size == 0 && dst.size > 0 // the partial volume was discarded
		noProgress := after.size <= dst.size && !restarted
		if statErr != nil || noProgress {
			return "", errors.Join(j.entry.errorf(providers.ErrTransient, "on host %s: %w", j.host.Name, err), statErr)
		}
	}
}

// volume is an upload's destination and its current size.
type volume struct {
	libvirt.StorageVol
	size int64
}

// errInterrupted means the source stopped before the end of the image.
var errInterrupted = errors.New("download interrupted")

// ensureVolume returns the image's volume, creating it if necessary.
func (j *job) ensureVolume(api API) (volume, error) {
	if err := j.checkLease(api); err != nil {
		return volume{}, err
	}
	found, exists, err := lookup(api, j.host.Pool, j.entry.Volume())
	if err != nil {
		return volume{}, err
	}
	if !exists {
		// Remove the marker of a deleted image, or the new volume would look complete.
		if err := remove(api, j.host.Pool, j.entry.Volume()+completeSuffix); err != nil {
			return volume{}, err
		}
		if found, _, err = create(api, j.host.Pool, j.entry.Volume()); err != nil {
			return volume{}, err
		}
	}
	size, err := storedSize(api, found)
	return volume{StorageVol: found, size: size}, err
}

// transferOnce appends to dst, or starts again from zero if the source cannot resume. A nil
// error means the whole image is stored.
func (j *job) transferOnce(ctx context.Context, dst volume) (sent string, err error) {
	watched, heartbeat, stop := watchdog(ctx)
	defer stop()
	src, err := open(watched, j.fetcher.client, j.entry, dst.size, j.fetcher.validator(j.key))
	if errors.Is(err, errSourceShorter) {
		return "", errors.Join(errInterrupted, j.discard(ctx))
	}
	if err != nil {
		return "", j.wrapStall(watched, err)
	}
	defer src.Close()
	if err := checkSize(j.entry, src.total); err != nil {
		return "", err
	}
	if src.offset != dst.size {
		if dst, err = j.recreateVolume(ctx); err != nil {
			return "", err
		}
	}
	j.fetcher.setValidator(j.key, src.validator)
	if src.total == src.offset {
		return "", nil
	}
	return j.upload(watched, dst, &uploadReader{
		src: src, remaining: src.total - src.offset, done: src.offset,
		sum: sha256.New(), heartbeat: heartbeat, ctxErr: watched.Err,
		report: func(done int64) { j.report(done, src.total, "image "+j.entry.Name) },
	})
}

// recreateVolume replaces the partial volume with an empty one.
func (j *job) recreateVolume(ctx context.Context) (volume, error) {
	if err := j.discard(ctx); err != nil {
		return volume{}, err
	}
	return call(ctx, j.host, j.ensureVolume)
}

// upload sends exactly the remaining bytes. libvirt reports success for a short stream, and an
// oversized one can hang the connection.
func (j *job) upload(ctx context.Context, dst volume, src *uploadReader) (sent string, err error) {
	remaining, total := src.remaining, dst.size+src.remaining
	if err := j.checkSpace(ctx, remaining); err != nil {
		return "", err
	}
	err = j.host.Do(ctx, func(api API) error {
		if err := j.checkLease(api); err != nil {
			return err
		}
		//nolint:gosec // sizes are not negative
		return api.StorageVolUpload(dst.StorageVol, src, uint64(dst.size), uint64(remaining), 0)
	})
	switch done, readErr := src.failure(); {
	case errors.Is(context.Cause(ctx), errStalled):
		return "", fmt.Errorf("%w: %w", errInterrupted, errStalled)
	case ctx.Err() != nil:
		return "", ctx.Err()
	case readErr != nil:
		return "", fmt.Errorf("%w after %d of %d bytes: %w", errInterrupted, done, total, stripURL(readErr))
	case isNoSpace(err):
		return "", errors.Join(j.entry.errorf(providers.ErrQuotaExceeded, "on host %s: %w", j.host.Name, err), j.discard(ctx))
	case err != nil:
		return "", err
	}
	if err := j.checkStoredSize(ctx, dst, total); err != nil || dst.size > 0 {
		return "", err
	}
	return hex.EncodeToString(src.sum.Sum(nil)), nil
}

func isNoSpace(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "No space left on device") ||
		strings.Contains(err.Error(), "Disk quota exceeded"))
}

// checkSpace returns a quota error if the pool has fewer than need bytes free.
func (j *job) checkSpace(ctx context.Context, need int64) error {
	free, err := call(ctx, j.host, func(api API) (uint64, error) {
		_ = api.StoragePoolRefresh(j.host.Pool, 0) // best effort: fails while a volume is being created
		_, _, _, available, err := api.StoragePoolGetInfo(j.host.Pool)
		return available, err
	})
	if err == nil && free < uint64(need) { //nolint:gosec // not negative
		err = j.entry.errorf(providers.ErrQuotaExceeded, "on host %s: %d more bytes are needed, and pool %s has %d: "+
			"no space left on device", j.host.Name, need, j.host.Pool.Name, free)
	}
	return err
}

// checkStoredSize verifies the volume's length, because an upload to a full disk can report
// success.
func (j *job) checkStoredSize(ctx context.Context, dst volume, total int64) error {
	size, err := call(ctx, j.host, func(api API) (int64, error) { return storedSize(api, dst.StorageVol) })
	if err != nil || size == total {
		return err
	}
	err = j.entry.errorf(providers.ErrTransient, "on host %s: %d of %d bytes were stored", j.host.Name, size, total)
	spaceErr := j.checkSpace(ctx, max(total-size, 0))
	if errors.Is(spaceErr, providers.ErrQuotaExceeded) || size > total {
		return errors.Join(cmp.Or(spaceErr, err), j.discard(ctx))
	}
	return err
}
