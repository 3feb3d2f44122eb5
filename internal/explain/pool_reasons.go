package explain

import (
	"maps"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// lookupPoolReason also knows the reasons that a Pool takes from its failing members.
func lookupPoolReason(condition, reason string) (reasonText, bool) {
	if text, known := poolReasonTexts()[condition][reason]; known {
		return text, true
	}
	switch condition {
	case v1.ConditionDeleting:
		return reasonText{why: "Deletion was requested", quoteMessage: reason != v1.ReasonInProgress}, true
	case v1.ConditionStalled:
		return memberFailure(reason)
	case v1.ConditionSpreadDegraded:
		text, known := memberFailure(reason)
		text.why += " on an entry of spec.spread"
		return text, known
	default:
		return reasonText{}, false
	}
}

// memberFailure explains why members fail on an entry. The help of a single Proxy does not apply,
// because a Pool has other fields and cannot be retried.
func memberFailure(reason string) (reasonText, bool) {
	if text, known := healthFailures()[reason]; known {
		return text, true
	}
	_, known := provisioned()[reason]
	// The member need not be new: one that replaces its own instance can fail to delete the old one.
	return reasonText{why: "Members cannot get a working instance", quoteMessage: true, help: map[string]string{
		v1.ReasonQuotaExceeded: "If a quota is used up, raise it. If the machine type is sold out, wait. " +
			"In both cases, another provider or placement in spec.spread also helps.",
		v1.ReasonMaxInstancesReached: "If the pool is larger than you meant, lower spec.replicas. " +
			"Otherwise raise maxInstances in the providers file, which needs no restart.",
		v1.ReasonPermanentError: "Fix spec.template or spec.spread, " +
			"or the provider's entry and credentials in the providers file.",
		v1.ReasonTransientError: `If this persists, test the backends with "egressfleet check run".`,
		v1.ReasonProviderNotConfigured: "Correct the provider's name, or add it to the workers' providers file; " +
			`"egressfleet providers" lists the loaded ones.`,
		v1.ReasonProviderNotListed:   notListedHelp,
		v1.ReasonCreateFailed:        "If this persists, fix what the message names, or add another entry to spec.spread.",
		v1.ReasonProvisioningTimeout: "Check the backend, and the console of a new member's instance.",
		v1.ReasonNeverHealthy:        "Check the image and the template's cloud-init, then apply the fix.",
		v1.ReasonForeignInstance:     `After "egressfleet delete MEMBER", the pool creates a member with another name.`,
		v1.ReasonCloudInitUnknown:    "Apply the pool again, with the cloud-init.",
	}[reason]}, known
}

// healthFailures returns the reasons of members that have an instance but do not serve.
func healthFailures() map[string]reasonText {
	return map[string]reasonText{
		v1.ReasonMembersNotReady: {
			why: "New members do not become ready", quoteMessage: true,
			help: "Check the template's cloud-init and port, the image and the firewall, then apply the fix.",
		},
		v1.ReasonMembersUnhealthy: {
			why: "Most members are down", quoteMessage: true,
			help: "Check that provider's network and firewall, or add another provider or placement to spec.spread.",
		},
		v1.ReasonMembersUnstable: {
			why: "New members fail soon after their first probe", quoteMessage: true,
			help: "Find what stops the proxy in the image or the cloud-init, then apply the fix or the previous template.",
		},
	}
}

// poolReasonTexts returns the texts by condition type and reason. POOL stands for the Pool's name,
// and MEMBER for a name that the user fills in. poolExplainer.advice adapts the help to the Pool's
// state, and supplies any that is missing here.
func poolReasonTexts() map[string]map[string]reasonText {
	return map[string]map[string]reasonText{
		v1.ConditionAvailable: {
			v1.ReasonEnoughReady: {
				why:  "It has as many ready members as spec.rollout requires",
				help: "It replaces members that fail, are banned or are deleted.",
			},
			v1.ReasonNoneVerified: {
				why:  "It has enough ready members, but nothing confirms that they carry traffic",
				help: `"egressfleet get --pool POOL" shows the state of each member.`,
			},
			v1.ReasonTooFewReady: {
				why:  "It has too few ready members",
				help: `"egressfleet get --pool POOL" shows the state of each member.`,
			},
		},
		v1.ConditionMembersUnverified: membersUnverified(),
		v1.ConditionProgressing:       progressing(),
		v1.ConditionStalled:           stalled(),
		v1.ConditionMembersStranded: {
			v1.ReasonDeletesFailing: {
				why: "Members cannot be deleted, and may still be billed", quoteMessage: true,
				help: deletesAreRetried + " " + skipMemberCleanup,
			},
			v1.ReasonEntryDown: {
				why: "Members are down with most of their spread entry", quoteMessage: true,
				help: "Members that are down stay, and may recover, until their replacements are ready.",
			},
		},
		v1.ConditionMaxAgeExceeded: {
			v1.ReasonRotationBehind: {why: "Members are well past spec.rotation.maxAge", quoteMessage: true},
			v1.ReasonWaitingForResponses: {
				why:  "Members are past spec.rotation.maxAge, because a retired member still carries a response",
				help: "Rotation continues when the response ends, and within an hour.",
			},
		},
		v1.ConditionCertificateExpiring: {
			v1.ReasonCertificateExpiring: {
				why: "Its certificate is about to expire", quoteMessage: true,
				help: newCertificate,
			},
		},
		v1.ConditionExitsReused: exitsReused(),
		v1.ConditionExitsBanned: exitsBanned(),
		v1.ConditionIdle: {
			v1.ReasonUnused: {
				why:  "No client has used it for spec.idle.after",
				help: "A request for it through the gateway or discovery wakes it, and so do scale and rotate.",
			},
		},
	}
}

const (
	deletesAreRetried = "Failing deletions are retried at most five minutes apart, and finish once the provider works."
	skipMemberCleanup = `Only if the backend is gone for good, "egressfleet delete MEMBER --skip-cleanup --reason WHY" ` +
		"removes a member anyway."
)

func membersUnverified() map[string]reasonText {
	const meanwhile = "No ready member is replaced until a probe has verified its replacement."
	return map[string]reasonText{
		v1.ReasonProbeTargetDown: {
			why: "Members respond, but no health target is up to verify them with", quoteMessage: true,
			help: "Restore the health target, or set health.fallbackTarget. " + meanwhile,
		},
		v1.ReasonProbesInconclusive: {
			why: "The probes cannot tell whether members work", quoteMessage: true,
			help: `Check the workers' network and the health target; "egressfleet explain MEMBER" shows what its probe found. ` +
				meanwhile,
		},
	}
}

func exitsReused() map[string]reasonText {
	return map[string]reasonText{
		v1.ReasonSharedExit: {
			why:  "Members share an exit IP, so replacing one does not change its address",
			help: "For distinct exit IPs, use a provider that gives each instance its own public address.",
		},
		v1.ReasonRetriesExhausted: {
			why: "New members keep getting exit IPs that are banned or were just released", quoteMessage: true,
			help: "Add another region or provider to spec.spread.",
		},
	}
}

func exitsBanned() map[string]reasonText {
	return map[string]reasonText{
		v1.ReasonMostExitsBanned: {
			why: "One site has banned most of its exit IPs", quoteMessage: true,
			help: `Banned members still serve other sites. "egressfleet get bans" shows when each ban ends.`,
		},
		v1.ReasonSiteRefusesCrawl: {
			why: "A site bans fresh exit IPs too, so it objects to the crawl and not to an address", quoteMessage: true,
			help: "Slow the crawl down or stop it, and check the site's terms. The site's bans replace members again " +
				`once it has accepted an exit for an hour or more, or after you lift them or run "egressfleet rotate POOL".`,
		},
	}
}

func progressing() map[string]reasonText {
	return map[string]reasonText{
		v1.ReasonScaling: {
			why:  "It is changing its number of members",
			help: "New members serve once they are ready, and surplus ones drain before they are deleted.",
		},
		v1.ReasonRollingOut: {
			why:  "It is updating its members after a change of the template or a secret, or a rotate request",
			help: "It replaces outdated members within spec.rollout.",
		},
		v1.ReasonRotating: {
			why:  "It is replacing members for their age, health, bans or exit IPs, or to restore the spread",
			help: `"egressfleet timeline pool POOL" gives the cause of each replacement.`,
		},
		v1.ReasonComplete: {
			why:  "Every requested change has taken effect",
			help: `"egressfleet rotate POOL" replaces every member now.`,
		},
	}
}

func stalled() map[string]reasonText {
	all := map[string]reasonText{
		v1.ReasonCreateLimitReached: {
			why: "It has created as many members in the last hour as it may", quoteMessage: true,
			help: "It continues within the hour; rotation and rollouts leave up to a fifth of the limit for repairs. " +
				`Check "egressfleet timeline pool POOL" for members that keep failing before you raise spec.maxCreatesPerHour.`,
		},
		v1.ReasonSecretUnreadable: {
			why: "A secret of its template is missing or unusable", quoteMessage: true,
			help: "Add the secret on every worker, or correct the reference in spec.template.spec.",
		},
		v1.ReasonWaitingForDeletes: {
			why:          "Members that cannot be deleted use up spec.rollout.maxSurge, and no other entry can take members",
			quoteMessage: true,
			help:         "Repair their backend, or add another provider or placement to spec.spread.",
		},
		v1.ReasonWaitingForProbes: {
			why: "No probe can verify new members, so they replace no others", quoteMessage: true,
			help: "Restore the health target, or correct the template's healthCheck.target.",
		},
		v1.ReasonWaitingForHolds: {
			why: "Held members use up spec.rollout.maxUnavailable, and no surge is allowed", quoteMessage: true,
			help: `End a hold with "egressfleet resume MEMBER", or set spec.rollout.maxSurge above 0.`,
		},
		v1.ReasonVisibilityUnavailable: {
			why: "Temporal Visibility is down or behind, so the gateways cannot see new members", quoteMessage: true,
			help: "Check Temporal and its Visibility store. Meanwhile the pool repairs and scales, " +
				"but deletes no member for a replacement that the gateways cannot see.",
		},
	}
	maps.Copy(all, healthFailures())
	return all
}
