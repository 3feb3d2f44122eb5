package providertest

import (
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func profileRows() []Row {
	return []Row{
		{
			Name: "ProfileAnswersEveryAxis", Section: "4", run: profileAnswersEveryAxis,
			Breaks: "the suite, the timeouts and the provider table are derived from an invalid profile",
		},
		{
			Name: "BlockingCreateReturnsARunningOne", Section: "4.2", run: blockingCreateReturnsARunningOne,
			applies: when(createBlocks, "create does not block"),
			Breaks:  "callers that trust the profile do not expect a provisioning window",
		},
	}
}

func profileAnswersEveryAxis(f *fixture) {
	allowed := Choices()
	for _, axis := range f.profile.Axes() {
		require.Contains(f, allowed[axis.Name], axis.Choice, "axis %s", axis.Name)
	}
}

func blockingCreateReturnsARunningOne(f *fixture) {
	_, id := f.createNew()
	found := f.get(id)
	if f.profile.CreateReturn == providers.CreateBlocking && f.profile.IPSource == providers.IPAssignedAtCreate {
		require.Equal(f, providers.StateRunning, found.State, "the profile says that Create blocks until it runs")
	}
	if f.profile.ProvisioningState == providers.ProvisioningCreateBlocks {
		require.NotEqual(f, providers.StateStopped, found.State, "the profile says that Create blocks until it is started")
	}
}

func createBlocks(p providers.Profile) bool {
	return p.CreateReturn == providers.CreateBlocking || p.ProvisioningState == providers.ProvisioningCreateBlocks
}

// Choices returns the allowed values of each profile axis, in contract order.
func Choices() map[string][]string {
	return map[string][]string{
		"readiness":     toStrings(providers.ReadinessImmediate, providers.ReadinessProvisioningWindow),
		"create-return": toStrings(providers.CreateSubmit, providers.CreateBlocking),
		"delete-return": toStrings(providers.DeleteReturnsEarly, providers.DeleteWaits),
		"ip-source":     toStrings(providers.IPAssignedAtCreate, providers.IPDiscovered),
		"gc-mark":       toStrings(providers.MarkNativeLabels, providers.MarkWrittenMetadata, providers.MarkWindow),
		"created-at":    toStrings(providers.CreatedAtBackend, providers.CreatedAtWritten),
		"list-partial":  toStrings(providers.ListFailWhole, providers.ListOmitUnreachable),
		"quota":         toStrings(providers.QuotaDetected, providers.QuotaAbsent),
		"not-found":     toStrings(providers.NotFoundStatus404, providers.NotFoundErrorCode, providers.NotFoundListAndMiss),
		"primary-key":   toStrings(providers.KeyName, providers.KeyAllocated),
		"provisioning-state": toStrings(providers.ProvisioningNative, providers.ProvisioningCreateBlocks,
			providers.ProvisioningMarker),
		"async-ops":           toStrings(providers.AsyncNone, providers.AsyncTaskHandle, providers.AsyncBackendLock),
		"secondary-resources": toStrings(providers.SecondaryNone, providers.SecondaryCascade, providers.SecondaryExplicit),
		"credentials": toStrings(providers.CredentialsNone, providers.CredentialsMountedFiles,
			providers.CredentialsEnvironment, providers.CredentialsWorkloadIdentity),
		"client-kind": toStrings(providers.ClientVendorSDK, providers.ClientThin,
			providers.ClientRPCOverSSH, providers.ClientSystem),
		"timeouts":    toStrings(providers.TimeoutsPerCall, providers.TimeoutsCtxOnly),
		"logging":     toStrings(providers.LoggingTiered, providers.LoggingOutcomeOnly, providers.LoggingNone),
		"child-spans": toStrings(providers.SpansSDK, providers.SpansTransport, providers.SpansDecorator, providers.SpansNone),
		"backend-test": toStrings(providers.TestClusterE2E, providers.TestIntegrationTag,
			providers.TestManualRunbook, providers.TestUnit),
	}
}

func toStrings[S ~string](choices ...S) []string {
	out := make([]string, len(choices))
	for i, c := range choices {
		out[i] = string(c)
	}
	return out
}
