package hetzner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
)

// defaultServerLimit is that of a new account. The API does not report an account's limits.
const defaultServerLimit = 5

const fixToken = "In the Hetzner Console, open the project, generate a Read & Write token under Security, " +
	"and save it in credentialsFile."

// Diagnose reports whether the project could run plan. It creates and changes nothing.
func (p *Provider) Diagnose(ctx context.Context, plan providers.Plan) []providers.Finding {
	servers, err := p.countServers(ctx, "")
	if err != nil {
		return []providers.Finding{credentialsFinding(err)} // every other request would fail alike
	}
	return slices.Concat(
		[]providers.Finding{diagnosis.Pass("credentials", "Hetzner accepts the token"), p.diagnosePermission(ctx)},
		p.diagnosePlacement(ctx, plan.Placement),
		diagnoseNamed(ctx, "firewall", "firewalls", p.settings.Firewalls, p.client.Firewall.GetByName),
		diagnoseNamed(ctx, "SSH key", "sshKeys", p.settings.SSHKeys, p.client.SSHKey.GetByName),
		[]providers.Finding{p.diagnoseQuota(ctx, servers, plan.Instances)},
	)
}

// unchecked is the finding for a subject whose request failed.
func unchecked(subject string, err error) providers.Finding {
	fix := "Run doctor again; if this persists, see https://status.hetzner.com."
	if errors.Is(err, cloudapi.ErrThrottled) {
		fix = "Run doctor again in a minute, and stop other clients that use this project's tokens."
	}
	return diagnosis.New(subject, providers.FindingUnknown, "could not be checked: "+err.Error(), fix)
}

func credentialsFinding(err error) providers.Finding {
	const subject = "credentials"
	switch checkReason(err) {
	case providers.ReasonUnauthorized, providers.ReasonForbidden:
		return diagnosis.New(subject, providers.FindingFailed, err.Error(), fixToken)
	case cloudapi.ReasonRateLimited:
		return unchecked(subject, err)
	default:
		return diagnosis.New(subject, providers.FindingFailed, "the API does not respond as it should: "+err.Error(),
			"Check this machine's connection, the setting endpoint and https://status.hetzner.com.")
	}
}

// diagnosePermission sends a write that cannot succeed, because no request reports a token's
// permission. The reference does not promise that the permission is checked before the input, so
// the message claims no more than the response shows.
func (p *Provider) diagnosePermission(ctx context.Context) providers.Finding {
	const subject = "permissions"
	_, _, err := p.client.SSHKey.Create(ctx, hcloud.SSHKeyCreateOpts{Name: "egressfleet-doctor", PublicKey: "not a key"})
	switch {
	case codeOf(err) == hcloud.ErrorCodeInvalidInput:
		return diagnosis.Pass(subject, "Hetzner did not refuse a write as read-only")
	case hcloud.IsError(err, hcloud.ErrorCodeForbidden, hcloud.ErrorCodeUnauthorized, codeTokenReadonly):
		return diagnosis.New(subject, providers.FindingFailed, "the token may read, but not write: "+err.Error(), fixToken)
	case err == nil:
		return unchecked(subject, errNotTheAPI)
	default:
		return unchecked(subject, err)
	}
}

// diagnoseNamed looks up the resources that a setting names.
func diagnoseNamed[T any](
	ctx context.Context, kind, setting string, names []string,
	get func(context.Context, string) (*T, *hcloud.Response, error),
) (findings []providers.Finding) {
	for _, name := range names {
		subject := kind + " " + name
		found, response, err := get(ctx, name)
		switch err := checkPage(response, err); {
		case err != nil:
			findings = append(findings, unchecked(subject, err))
		case found == nil:
			findings = append(findings, diagnosis.New(subject, providers.FindingFailed, "is not in the project",
				"Add it in the Hetzner Console, or remove it from "+setting+"."))
		default:
			findings = append(findings, diagnosis.Pass(subject, "exists"))
		}
	}
	return findings
}

func (p *Provider) countServers(ctx context.Context, selector string) (int, error) {
	_, response, err := p.client.Server.List(ctx,
		hcloud.ServerListOpts{ListOpts: hcloud.ListOpts{LabelSelector: selector, PerPage: 1}})
	if err := checkPage(response, err); err != nil {
		return 0, err
	}
	return response.Meta.Pagination.TotalEntries, nil
}

func (p *Provider) diagnoseQuota(ctx context.Context, servers, planned int) providers.Finding {
	const subject = "quota"
	own, err := p.countServers(ctx, p.selector())
	if err != nil {
		return unchecked(subject, err)
	}
	needed := max(servers-own, 0) + max(planned, own)
	message := fmt.Sprintf("the API does not report the server limit, which is %d for a new account and covers all of "+
		"its projects; this project has %d and needs up to %d", defaultServerLimit, servers, needed)
	if needed > defaultServerLimit {
		return diagnosis.New(subject, providers.FindingWarning, message,
			fmt.Sprintf("Under Limits in the Hetzner Console, check "+
				"that the account may have %d servers. If not, request more, or lower the Pool's replicas or maxSurge.", needed))
	}
	return diagnosis.New(subject, providers.FindingUnknown, message, "See Limits in the Hetzner Console.")
}
