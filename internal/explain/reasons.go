package explain

import (
	"maps"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// reasonText explains one condition reason.
type reasonText struct {
	why string // a sentence without its full stop
	// quoteMessage is true if the condition's message has error details.
	quoteMessage bool
	// help is an optional suggested fix.
	help string
	// editsSpec is true if help may mean changing the spec, which a member's Pool would revert.
	editsSpec bool
}

func lookupReason(condition, reason string) (reasonText, bool) {
	a, known := reasonTexts()[condition][reason]
	return a, known
}

// lookupCause is lookupReason for the result of summary.Cause. A delete that fails during a replacement has the
// condition Provisioned, but needs the advice for a delete.
func lookupCause(s v1.ProxyStatus, c v1.Condition) (reasonText, bool) {
	if hasLostMarks(c) {
		return reasonText{
			why:          "Its instance has lost the labels or tags that mark it as this fleet's, and is still billed",
			quoteMessage: true,
			help:         "Delete that instance at the provider, or put its marks back. Then run " + retryCommand + ".",
		}, true
	}
	if CannotDeleteOldInstance(s) && c.Reason == s.Failure.Reason {
		return lookupReason(v1.ConditionDeleting, c.Reason)
	}
	return lookupReason(c.Type, c.Reason)
}

// hasLostMarks recognises the errors of reading and of deleting such an instance, which have no reason of their own.
func hasLostMarks(c v1.Condition) bool {
	isError := c.Reason == v1.ReasonPermanentError || c.Reason == v1.ReasonStuckDeleting
	return isError && (strings.Contains(c.Message, plaintext.NoUID) || strings.Contains(c.Message, plaintext.NotManaged))
}

func isReason(reason string) bool {
	for kind, texts := range reasonTexts() {
		// The reasons of ReplacementPending and Retiring are named after the requests that cause them.
		if _, known := texts[reason]; known && kind != v1.ConditionReplacementPending && kind != v1.ConditionRetiring {
			return true
		}
	}
	return false
}

// reasonTexts returns the texts by condition type and reason. Held is absent, because its
// reasons are free-form.
func reasonTexts() map[string]map[string]reasonText {
	return map[string]map[string]reasonText{
		v1.ConditionProvisioned: provisioned(), v1.ConditionDeleting: deleting(),
		v1.ConditionHealthy: healthy(), v1.ConditionOpenProxy: openProxy(),
		v1.ConditionAdopted: adopted(),
		v1.ConditionReplacementPending: {
			v1.ReasonReplaceRequested: {why: "A replacement was requested, and the old instance has not been deleted yet"},
			v1.ReasonSpecChanged:      {why: "The spec or its secret changed, and the old instance has not been deleted yet"},
		},
		v1.ConditionRetiring: {
			v1.ReasonReplaceRequested: {
				why:  "It is retiring because of bad health or bans",
				help: "Its pool replaces it with a new member, within the pool's spec.rollout.",
			},
		},
		v1.ConditionReplacementStopped: {
			v1.ReasonNeverHealthy: {
				why:       "Replacements have stopped, because several instances in a row never passed a probe",
				help:      "Check the cloud-init, spec.port and the firewall, then apply the fix or run " + retryCommand + ".",
				editsSpec: true,
			},
		},
	}
}

func provisioned() map[string]reasonText {
	all := map[string]reasonText{
		v1.ReasonCreated:      {why: "The instance was created and matches the spec"},
		v1.ReasonProvisioning: {why: "The backend is creating the instance"},
		v1.ReasonCreateFailed: {
			why: "The backend accepted the create request, but the operation failed", quoteMessage: true,
			help: "If this persists, fix what the backend's message names.", editsSpec: true,
		},
		v1.ReasonInstanceNotRunning: {
			why: "The instance has run, but is now neither running with an address nor stopped", quoteMessage: true,
			help: "Unless it is only restarting, check its console and the backend, or run " +
				`"egressfleet replace NAME".`,
		},
		v1.ReasonProvisioningTimeout: {
			why: "Provisioning has exceeded spec.deadlines.provisioning, but continues", quoteMessage: true,
			help: "Check the instance's console and the backend.",
		},
		v1.ReasonInstanceLost: {
			why: "The instance disappeared from the backend; egressfleet did not delete it", quoteMessage: true,
		},
		v1.ReasonInstanceStopped:    {why: "The instance was stopped outside egressfleet", quoteMessage: true},
		v1.ReasonInstanceTerminated: {why: "The backend terminated or preempted the instance", quoteMessage: true},
		v1.ReasonReplacing: {
			why: "The instance is being replaced after a spec change or a request",
		},
		v1.ReasonDraining: {why: "The replacement is waiting for spec.drainTimeout"},
		v1.ReasonNeverHealthy: {
			why: "Several instances in a row stopped or disappeared soon after they were created", quoteMessage: true,
			help: "Check the image and the cloud-init, then apply the fix or run " + retryCommand + ".", editsSpec: true,
		},
		v1.ReasonNotPrepared: {
			why: "A prerequisite, such as an image, is still being fetched", quoteMessage: true,
		},
		v1.ReasonMaxInstancesReached: {
			why: "The provider has as many instances as its maxInstances allows", quoteMessage: true,
			help: "Delete another proxy, or raise maxInstances in the providers file, which needs no restart.",
		},
		v1.ReasonCloudInitUnknown: {
			why:          "No instance can be created, because adoption recovered only the digest of the cloud-init",
			quoteMessage: true, help: "Apply its spec again, with the cloud-init.", editsSpec: true,
		},
	}
	maps.Copy(all, failures())
	return all
}

const notListedHelp = `If this persists, test the provider with "egressfleet doctor".`

// failures returns the reasons that Provisioned and Deleting share.
func failures() map[string]reasonText {
	return map[string]reasonText{
		v1.ReasonQuotaExceeded: {
			why: "The backend is out of capacity or quota", quoteMessage: true,
			help: "If a quota is used up, raise it or free some. If the machine type is sold out, wait, " +
				"or choose another type or location in spec.placement.",
			editsSpec: true,
		},
		v1.ReasonPermanentError: {
			why: "The backend returned a permanent error", quoteMessage: true,
			help: "Fix the spec, or the provider's entry and credentials in the providers file.", editsSpec: true,
		},
		v1.ReasonTransientError: {
			why: "The backend was unreachable or returned a temporary error", quoteMessage: true,
			help: "If this persists, test the backends with \"egressfleet check run\".",
		},
		v1.ReasonProviderNotConfigured: {
			why: "The provider in spec.provider is not configured", quoteMessage: true,
			help: "Add it to the workers' providers file; \"egressfleet providers\" lists the loaded ones.",
		},
		v1.ReasonProviderNotListed: {
			why: "The run has started without this provider", quoteMessage: true, help: notListedHelp,
		},
		v1.ReasonForeignInstance: {
			why: "Its instance name is taken by a foreign instance, which is left untouched", quoteMessage: true,
			help: "Delete or rename that instance, then run " + retryCommand + ".",
		},
	}
}

func deleting() map[string]reasonText {
	all := map[string]reasonText{
		v1.ReasonInProgress: {why: "Deletion was requested, and the backend is deleting the instance"},
		v1.ReasonDraining:   {why: "The deletion is waiting for spec.drainTimeout"},
		v1.ReasonStuckDeleting: {
			why: "Deletion has exceeded spec.deadlines.delete, but continues", quoteMessage: true,
			help: "If the backend no longer exists, \"egressfleet delete NAME --skip-cleanup --reason WHY\" " +
				"removes the proxy anyway.",
		},
		v1.ReasonLeftBehind: {
			why: "Cleanup was skipped or is impossible, so backend resources may remain", quoteMessage: true,
			help: "\"egressfleet gc plan\" lists them once the backend is reachable.",
		},
	}
	maps.Copy(all, failures())
	quota := all[v1.ReasonQuotaExceeded] // a deletion needs no capacity
	quota.help = "If this persists, raise the backend's quota or rate limit."
	quota.editsSpec = false
	all[v1.ReasonQuotaExceeded] = quota
	// A delete that fails after the backend has accepted it has this reason, whatever the backend's error.
	transient := all[v1.ReasonTransientError]
	transient.why = "The backend has failed the deletion, or was unreachable"
	transient.help = "If the message names a lasting cause, such as a missing permission, fix it. " +
		`If this persists without one, test the backends with "egressfleet check run".`
	all[v1.ReasonTransientError] = transient
	return all
}

func healthy() map[string]reasonText {
	return map[string]reasonText{
		v1.ReasonHealthy:     {why: "A TLS probe through it reached the target"},
		v1.ReasonUnreachable: {why: "The probe could not connect or got no response", quoteMessage: true},
		v1.ReasonAuthRequired: {
			why: "It requires credentials", quoteMessage: true, help: "Set or correct spec.authRef or healthCheck.proxyAuthRef.",
			editsSpec: true,
		},
		v1.ReasonRefused: {
			why: "It rejects the probe", quoteMessage: true,
			help: "Allow the prober's address and the target's port in the proxy's access rules.",
		},
		v1.ReasonTLSIntercepted: {
			why: "TLS is being intercepted: the certificate is not the target's", quoteMessage: true,
			help: "Do not use the proxy until you know why.",
		},
		v1.ReasonProxyTLSFailed: {
			why: "It does not serve TLS with the expected certificate, so nothing is sent to it", quoteMessage: true,
			help: "Make the cloud-init and spec.tls agree on a valid certificate.", editsSpec: true,
		},
		v1.ReasonBadResponse: {
			why: "The server at its address does not respond like an HTTP proxy", quoteMessage: true,
			help: "Check whether the address was reassigned.",
		},
		v1.ReasonNoEgress: {
			why: "It accepts requests but cannot reach the target, although the target is up", quoteMessage: true,
			help: "Check its routes, DNS and firewall.",
		},
		v1.ReasonInconclusive: {
			why: "The last probe was inconclusive because of the target, the network or the prober", quoteMessage: true,
		},
		v1.ReasonResponding: {
			why: "It responds, but no health target is up to show that it carries traffic", quoteMessage: true,
			help: "Check that the workers can reach the health target, and set health.fallbackTarget.",
		},
		v1.ReasonNoTarget: {
			why: "It has no health target, so nothing shows that it carries traffic", quoteMessage: true,
			help:      "Set the worker's health.target, or spec.healthCheck.target.",
			editsSpec: true,
		},
		v1.ReasonNotProbed: {why: "This instance has not been probed yet"},
	}
}

func openProxy() map[string]reasonText {
	return map[string]reasonText{
		v1.ReasonOpenProxy: {
			why: "It is an open proxy: it served an unauthorised client", quoteMessage: true,
			help: "Make its cloud-init require a login, or admit only your own addresses in its firewall.",
		},
		v1.ReasonClosed:         {why: "It rejects unauthorised clients"},
		v1.ReasonNoSecondProber: {why: "The open-proxy check needs a worker with the outside role"},
		v1.ReasonInconclusive:   {why: "The last open-proxy check was inconclusive", quoteMessage: true},
		v1.ReasonNoTarget:       {why: "The open-proxy check has no health target"},
	}
}

func adopted() map[string]reasonText {
	return map[string]reasonText{
		v1.ReasonFromMarks: {
			why:  "It was adopted from its instance's marks, which omit labels, health check, deadlines and drainTimeout",
			help: "Apply its spec again; an unchanged spec keeps the instance.",
		},
		v1.ReasonCloudInitUnknown: {
			why: "It was adopted from its instance's marks, which hold only the digest of its cloud-init, " +
				"so the instance cannot be replaced",
			help: "Apply its spec again, with the cloud-init; an unchanged spec keeps the instance.",
		},
	}
}
