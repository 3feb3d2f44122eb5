package fake

import (
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// DefaultInstallation is used unless WithInstallation is given.
const DefaultInstallation = "test"

// DefaultPace is the number of polls per state change that WithProfile sets.
const DefaultPace = 3

const defaultCallTimeout = 30 * time.Second

// Option configures a Provider.
type Option func(*Provider)

// WithInstallation sets the installation whose instances are listed.
func WithInstallation(installation string) Option {
	return func(p *Provider) { p.installation = installation }
}

// WithProfile replaces the whole profile and applies WithPace(DefaultPace).
func WithProfile(profile providers.Profile) Option {
	return func(p *Provider) { p.profile, p.pollsPerStep = profile, DefaultPace }
}

// With modifies individual axes of the profile.
func With(choose func(*providers.Profile)) Option {
	return func(p *Provider) { choose(&p.profile) }
}

// WithPace advances provisioning and deletion by one step after that many polls. With 0, only
// Finish and FinishDeletes advance them.
func WithPace(polls int) Option { return func(p *Provider) { p.pollsPerStep = polls } }

// WithCallTimeout sets the backend call timeout for profiles with per-call timeouts.
func WithCallTimeout(d time.Duration) Option { return func(p *Provider) { p.callTimeout = d } }

// WithMaxCloudInit limits the size of user-data.
func WithMaxCloudInit(bytes int) Option { return func(p *Provider) { p.maxCloudInit = bytes } }

// WithSlowDelete makes Delete return early. The instance remains, with Deleting set, until
// FinishDeletes is called or WithPace advances it.
func WithSlowDelete() Option {
	return With(func(p *providers.Profile) { p.DeleteReturn = providers.DeleteReturnsEarly })
}

// WithProvisioning keeps new instances in Provisioning, without an address, until Finish is
// called or WithPace advances them.
func WithProvisioning() Option {
	return With(func(p *providers.Profile) {
		p.Readiness, p.IPSource = providers.ReadinessProvisioningWindow, providers.IPDiscovered
	})
}

// Profile returns the configured profile.
func (p *Provider) Profile() providers.Profile { return p.profile }

func defaultProfile() providers.Profile {
	return providers.Profile{
		Readiness: providers.ReadinessImmediate, CreateReturn: providers.CreateSubmit,
		DeleteReturn: providers.DeleteWaits, IPSource: providers.IPAssignedAtCreate,
		GCMark: providers.MarkNativeLabels, CreatedAt: providers.CreatedAtBackend,
		ListPartial: providers.ListFailWhole, Quota: providers.QuotaDetected,
		NotFound: providers.NotFoundErrorCode, PrimaryKey: providers.KeyName,
		ProvisioningState: providers.ProvisioningNative, AsyncOps: providers.AsyncNone,
		SecondaryResources: providers.SecondaryNone, Credentials: providers.CredentialsNone,
		ClientKind: providers.ClientSystem, Timeouts: providers.TimeoutsCtxOnly,
		Logging: providers.LoggingNone, ChildSpans: providers.SpansNone, BackendTest: providers.TestUnit,
	}
}
