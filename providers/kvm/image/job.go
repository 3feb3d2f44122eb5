package image

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/providers"
)

// job is one fetch of one entry to one host.
type job struct {
	fetcher *Fetcher
	host    Host
	entry   Entry
	key     string // identifies host, pool and volume
	leaseID string
	report  providers.ProgressFunc
}

func newLeaseID() string { return strings.ToLower(rand.Text()[:12]) }

// run waits for a transfer slot and runs the job in its own span.
func (j *job) run(ctx context.Context) error {
	tracer := trace.SpanFromContext(ctx).TracerProvider().Tracer("providers/kvm/image")
	ctx, span := tracer.Start(ctx, "kvm.image", trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(
		attribute.String("kvm.host", j.host.Name), attribute.String("kvm.image", j.entry.Name),
		attribute.String("kvm.volume", j.entry.Volume())))
	defer span.End()
	select {
	case j.fetcher.slots <- struct{}{}:
		defer func() { <-j.fetcher.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	err := j.ensure(ctx)
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
	}
	providers.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "image", slog.String("host", j.host.Name),
		slog.String("image", j.entry.Name), slog.String("volume", j.entry.Volume()), slog.Any("error", err))
	return err
}

// ensure fetches the image under a lease, or waits for the worker that holds the lease.
func (j *job) ensure(ctx context.Context) error {
	for {
		found, err := call(ctx, j.host, func(api API) (bool, error) {
			_, found, err := Find(ctx, api, j.host.Pool, j.entry)
			return found, err
		})
		if err != nil || found {
			return err
		}
		other, err := j.acquire(ctx)
		if err != nil {
			return err
		}
		if other == "" {
			return errors.Join(j.fetch(ctx), j.release(ctx))
		}
		if err := j.wait(ctx, other); err != nil {
			return err
		}
	}
}

// fetch uploads, verifies and publishes the image. A resumed download may mix two versions of
// the source, so after a digest mismatch it is repeated once from the start.
func (j *job) fetch(ctx context.Context) error {
	for retried := false; ; retried = true {
		sent, err := j.transfer(ctx)
		if err != nil {
			return err
		}
		stored := sent // skip the read-back if the digest sent is already wrong
		if sent == "" || j.digestMatches(sent) {
			if stored, err = j.readBack(ctx); err != nil {
				return err
			}
		}
		if j.digestMatches(stored) {
			return j.publish(ctx)
		}
		if err := j.discard(ctx); err != nil {
			return err
		}
		switch {
		case j.digestMatches(sent):
			return j.entry.errorf(providers.ErrTransient, "on host %s: SHA-256 %s was stored but %s was sent; "+
				"check the pool's disk", j.host.Name, stored, sent)
		case sent != "" || retried:
			return j.entry.errorf(providers.ErrPermanent, "the file's SHA-256 is %s but sha256 is %s; correct "+
				"the source or the checksum", stored, strings.ToLower(j.entry.SHA256))
		}
	}
}

func (j *job) digestMatches(digest string) bool { return strings.EqualFold(digest, j.entry.SHA256) }

// readBack returns the digest of the stored volume. An upload to a full disk can report success.
func (j *job) readBack(ctx context.Context) (string, error) {
	ctx, heartbeat, stop := watchdog(ctx)
	defer stop()
	digest, err := call(ctx, j.host, func(api API) (string, error) {
		volume, found, err := lookup(api, j.host.Pool, j.entry.Volume())
		if err != nil || !found {
			return "", errors.Join(err, errTakenOver)
		}
		size, err := storedSize(api, volume)
		if err != nil {
			return "", err
		}
		sum := &digester{Hash: sha256.New(), heartbeat: heartbeat, ctxErr: ctx.Err, report: func(done int64) {
			j.report(done, size, "verifying image "+j.entry.Name)
		}}
		if err := api.StorageVolDownload(volume, sum, 0, uint64(size), 0); err != nil { //nolint:gosec // not negative
			return "", err
		}
		return hex.EncodeToString(sum.Sum(nil)), nil
	})
	return digest, j.wrapStall(ctx, err)
}

// publish marks the image as complete.
func (j *job) publish(ctx context.Context) error {
	j.fetcher.setValidator(j.key, "")
	return j.host.Do(ctx, func(api API) error {
		_, _, err := create(api, j.host.Pool, j.entry.Volume()+completeSuffix)
		return err
	})
}

// discard deletes the partial volume.
func (j *job) discard(ctx context.Context) error {
	j.fetcher.setValidator(j.key, "")
	return j.host.Do(ctx, func(api API) error {
		if err := j.checkLease(api); err != nil {
			return err
		}
		return remove(api, j.host.Pool, j.entry.Volume())
	})
}
