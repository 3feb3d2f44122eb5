package status

import (
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/explain"
)

// This file words what is wrong with signed requests.

const signedRefusalFix = `Run "egressfleet doctor" to check the published keys, and register them with the site or ` +
	"its CDN. If it still refuses, stop the crawl or ask its owner."

func (in Input) signingProblems() (problems []v1.FleetProblem) {
	if in.Statistics == nil {
		return nil
	}
	signing := in.Statistics.Signing
	if signing.DirectoryError != "" {
		problems = append(problems, directoryProblem(in.Statistics.Limits.SignedAs, signing))
	}
	for _, reason := range []v1.UnsignedReason{v1.UnsignedTunnel, v1.UnsignedToken, v1.UnsignedPlainHTTP} {
		var hosts, tokens []string
		for _, t := range signing.Unsigned {
			if t.Reason == reason {
				hosts = append(hosts, t.Host)
				tokens = append(tokens, t.Token)
			}
		}
		if len(hosts) > 0 {
			problems = append(problems, unsignedProblem(reason, distinct(hosts), distinct(tokens)))
		}
	}
	return problems
}

func distinct[T ~string](names []T) []T { return slices.Compact(slices.Sorted(slices.Values(names))) }

func directoryProblem(origin string, s v1.Signing) v1.FleetProblem {
	summary := "The published keys of signed requests need attention"
	if s.Unverifiable {
		summary = "Sites cannot rely on the signed requests"
	}
	problem, fix := plaintext.SplitFix(s.DirectoryError)
	return v1.FleetProblem{
		Severity: criticalIf(s.Unverifiable), Kind: v1.ProblemKeyDirectory, Summary: summary,
		Cause: "The key directory of " + explain.Clean(origin) + " " + explain.Clean(problem) + ".",
		Next:  stepOf(fix) + " The gateway looks again within a minute.",
	}
}

func unsignedProblem(reason v1.UnsignedReason, hosts, tokens []string) v1.FleetProblem {
	p := v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemUnsignedTraffic,
		Key:     Key(v1.ProblemUnsignedTraffic, string(reason)),
		Summary: "Requests to " + listOf(hosts, explain.Clean) + " go unsigned", Next: UnsignedAdvice(reason).next(),
	}
	if len(hosts) == 1 {
		p.Site = hosts[0]
	}
	who := tokenNames(tokens)
	clients := clientsWith(tokens)
	switch reason {
	case v1.UnsignedTunnel:
		p.Summary += " in tunnels"
		p.Cause = clients + " open tunnels that the gateway does not intercept, so it cannot sign in them."
	case v1.UnsignedToken:
		p.Summary += " for " + who
		p.Cause = "A signature speaks for the operator, and " + who + agree(len(tokens), " lacks", " lack") +
			" the scope sign."
	case v1.UnsignedPlainHTTP:
		p.Summary += " over plain HTTP"
		p.Cause = clients + " use plain HTTP, where anybody on the way could repeat a signature."
	}
	return p
}
