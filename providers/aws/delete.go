package aws

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// Delete starts the termination of an instance, and deletes the detached volumes of its name.
func (p *Provider) Delete(ctx context.Context, id string) error {
	r, err := parseID(id)
	if err == nil {
		err = p.deleteInstance(ctx, r)
	}
	if err == nil {
		err = p.deleteVolumes(ctx, r)
	}
	if err != nil {
		return p.fail(ctx, providers.OpDelete, id, err)
	}
	p.reporter.Success(ctx, providers.OpDelete, id)
	return nil
}

// deleteInstance reads the instance first, because a policy that depends on tags denies the
// termination of one that is gone.
func (p *Provider) deleteInstance(ctx context.Context, r ref) error {
	found, err := p.describeOne(ctx, r)
	switch {
	case err != nil || found == nil:
		return err
	case found.launchError() != nil:
		p.dismissFailure(r)
		return nil
	case found.ending():
		return nil
	case found.tags[providers.MarkManaged] != providers.MarkManagedYes:
		return providerkit.Permanentf("%s is %s: it lacks the tag %s; terminate it yourself",
			r.resource, plaintext.NotManaged, providers.MarkManaged)
	}
	return p.terminate(ctx, r)
}

// recordLifetime exceeds the time for which EC2 shows a terminated instance.
const recordLifetime = 3 * time.Hour

// dismissFailure makes Get stop reporting a failed launch, whose record cannot be deleted. Other
// workers still report it, which the workflow ignores after a Delete.
func (p *Provider) dismissFailure(r ref) {
	for key, value := range p.deletedFailures.Range {
		if at, ok := value.(time.Time); ok && time.Since(at) > recordLifetime {
			p.deletedFailures.Delete(key)
		}
	}
	p.deletedFailures.Store(r, time.Now())
}

func (p *Provider) deleteVolumes(ctx context.Context, r ref) error {
	volumes, err := p.detachedVolumes(ctx, r.region)
	if err != nil {
		return err
	}
	for v := range volumes {
		if v != r && (r.isVolume() || v.name != r.name) {
			continue
		}
		_, err := p.ec2.deleteVolume(ctx, r.region, &ec2.DeleteVolumeInput{VolumeId: &v.resource})
		if hasCode(err, "VolumeInUse") { // a launch has attached it since the listing, and its instance will take it along
			return providerkit.WithClass(providers.ErrTransient, err)
		}
		if err := ignoreCodes(err, "InvalidVolume.NotFound"); err != nil {
			return err
		}
	}
	return nil
}
