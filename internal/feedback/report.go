package feedback

import (
	"cmp"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

// staticOwner is the storage share of proxy list entries. It is not a valid namespace.
const staticOwner = ":static"

// ReportOf returns a report about a proxy's current instance.
func ReportOf(p v1.Proxy, domain string, kind v1.ReportKind, at time.Time) feedbackmsg.Report {
	return feedbackmsg.Report{
		Provider: p.Spec.Provider, Namespace: p.Metadata.Namespace, Name: p.Metadata.Name, UID: p.Metadata.UID,
		CreatedAt: p.Status.InstanceCreatedAt, EgressIP: cmp.Or(p.Status.EgressIP, p.Status.IP),
		Domain: domain, Kind: kind, At: at.UTC(),
	}
}

// StaticReport returns a report about a proxy list entry, whose ID stands for its egress IP.
func StaticReport(id, domain string, kind v1.ReportKind, at time.Time) feedbackmsg.Report {
	return feedbackmsg.Report{Namespace: staticOwner, EgressIP: id, Domain: domain, Kind: kind, At: at.UTC()}
}

// BanStatic bans a proxy list entry for a domain in every process, and returns the expiry.
func (s *Store) BanStatic(id, domain string) time.Time {
	return s.Take(StaticReport(id, domain, v1.ReportBanned, s.clock.Now()))
}

// batchOf separates the reports that name no proxy.
func batchOf(policy feedbackmsg.Policy, reports []feedbackmsg.Report) feedbackmsg.Batch {
	batch := feedbackmsg.Batch{Policy: policy}
	for _, r := range reports {
		if r.Name == "" {
			batch.Bans = append(batch.Bans, feedbackmsg.Ban{Owner: r.Namespace, Domain: r.Domain, Key: r.EgressIP, At: r.At})
		} else {
			batch.Reports = append(batch.Reports, r)
		}
	}
	return batch
}
