package kubernetes

import "github.com/egressfleet/egressfleet/providers"

// Profile describes how this provider implements the contract.
func (*Provider) Profile() providers.Profile {
	return providers.Profile{
		Readiness:          providers.ReadinessProvisioningWindow,
		CreateReturn:       providers.CreateSubmit,
		DeleteReturn:       providers.DeleteReturnsEarly,
		IPSource:           providers.IPDiscovered,
		GCMark:             providers.MarkNativeLabels,
		CreatedAt:          providers.CreatedAtBackend,
		ListPartial:        providers.ListOmitUnreachable,
		Quota:              providers.QuotaDetected,
		NotFound:           providers.NotFoundStatus404,
		PrimaryKey:         providers.KeyName,
		ProvisioningState:  providers.ProvisioningNative,
		AsyncOps:           providers.AsyncNone,
		SecondaryResources: providers.SecondaryNone,
		Credentials:        providers.CredentialsMountedFiles,
		ClientKind:         providers.ClientVendorSDK,
		Timeouts:           providers.TimeoutsPerCall,
		Logging:            providers.LoggingTiered,
		ChildSpans:         providers.SpansTransport,
		BackendTest:        providers.TestClusterE2E,
	}
}
