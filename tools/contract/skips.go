package main

import (
	"slices"

	"github.com/egressfleet/egressfleet/providers/all"
)

// allowedSkips returns, for each registered provider's package, the rows that fit its
// profile but cannot run against its backend. Give a reason for every entry.
func allowedSkips() map[string][]string {
	// Create needs no earlier download.
	noPrepare := []string{
		"UnpreparedCreateMakesNothing", "PreparedCreateIsMade", "PrepareMakesNoInstance", "PrepareReturnsWithItsContext",
	}
	ignoresUserData := []string{"CloudInitArrivesWhole", "TooLargeCloudInitIsPermanent"}
	consistentReads := []string{"LaggingReadIsWaitedFor"}
	// Page tokens do not move when an entry is deleted, and the other backends have no pages.
	noNumberedPages := []string{"SkippedEntryIsNotAbsent"}
	noRateLimit := []string{"ThrottlingCarriesRetryAfter"}
	byType := map[string][]string{
		"aws": noPrepare,
		"digitalocean": slices.Concat(noPrepare, []string{
			// One API serves all regions, so none can be cut off.
			"PartIsMissedWhole", "CutOffPartIsNeverNotFound",
			// A listing deletes the tags that have no Droplet, instead of reporting them.
			"OrphansAreListed", "OrphansAreTaken", "OrphansBlockNoCreate",
		}),
		"gcp": slices.Concat(noPrepare, noNumberedPages),
		"hetzner": slices.Concat(noPrepare, consistentReads, []string{
			// One API serves all locations, so none can be cut off.
			"PartIsMissedWhole", "CutOffPartIsNeverNotFound",
			// A server's disk and Primary IP are created and deleted with it.
			"OrphansAreListed", "OrphansAreTaken", "OrphansBlockNoCreate",
		}),
		"kubernetes": slices.Concat(noPrepare, ignoresUserData, consistentReads, noNumberedPages),
		"kvm":        slices.Concat(consistentReads, noNumberedPages, noRateLimit),
		"local": slices.Concat(noPrepare, ignoresUserData, consistentReads, noNumberedPages, noRateLimit, []string{
			"OnlyTheInstanceCountsAsMissing", // only the instance's directory can be missing
			"UnknownStateIsStopped",          // the provider defines all states itself
			"StalledCallIsGivenUp",           // its timeouts are too long for a test
			// A single directory has no parts.
			"PartIsMissedWhole", "CutOffPartIsNeverNotFound",
		}),
	}
	byPackage := map[string][]string{}
	for _, f := range all.Factories() {
		byPackage[providersPrefix+f.Type()] = byType[f.Type()]
	}
	return byPackage
}
