package status

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// This file words the failures that belong to a crawler rather than to one site.

func tokenNames(tokens []string) string {
	return agree(len(tokens), "the token ", "the tokens ") + listOf(tokens, explain.Clean)
}

// isAnonymous reports whether a token's name stands for the clients of a gateway without a tokens file.
func isAnonymous(token string) bool { return token == access.Everything().Name }

func clientsWith(tokens []string) string {
	if len(tokens) == 1 && isAnonymous(tokens[0]) {
		return "Clients"
	}
	return "Clients with " + tokenNames(tokens)
}

// withToken returns " with the token NAME", or "" if there is no name worth saying.
func withToken(token string) string {
	if token == "" || isAnonymous(token) {
		return ""
	}
	return " with the token " + explain.Clean(token)
}

func (in Input) trafficOf(token string) v1.Traffic {
	i := slices.IndexFunc(in.Statistics.Tokens, func(t v1.Traffic) bool { return t.Name == token })
	if i < 0 {
		return v1.Traffic{}
	}
	return in.Statistics.Tokens[i]
}

// rejectionProblems returns one problem for each of the most frequent reasons for which clients keep being rejected.
//
// The rule is that of a site's failures. So a stray connection is no problem, and nor is a broad crawl that now and
// then follows a link to a private address.
func (in Input) rejectionProblems() (problems []v1.FleetProblem) {
	if in.Statistics == nil {
		return nil
	}
	var reasons []string
	byReason := map[string][]v1.Rejection{}
	for _, rejection := range in.Statistics.Rejections {
		own := in.trafficOf(rejection.Token)
		served, _ := traffictext.Recent(own)
		r := run{requests: served + rejection.Count, failures: rejection.Count}
		if rejection.Token == "" { // its success will be counted under a name that it has yet to give
			own = in.Statistics.Total
		}
		if !r.isFailing() || in.hasRecovered(own, rejection.LastAt) {
			continue
		}
		if byReason[rejection.Error] == nil {
			reasons = append(reasons, rejection.Error)
		}
		byReason[rejection.Error] = append(byReason[rejection.Error], rejection)
	}
	for _, reason := range reasons[:min(len(reasons), maxAlike)] {
		problems = append(problems, rejectedClients(byReason[reason]))
	}
	return problems
}

// rejectedClients describes rejections that have one reason. Without a login they are only a warning, because they may
// be a stranger's.
func rejectedClients(rejections []v1.Rejection) v1.FleetProblem {
	var count int64
	var clients, tokens []string
	for _, r := range rejections {
		count += r.Count
		clients = append(clients, r.Client)
		tokens = append(tokens, r.Token)
	}
	tokens = distinct(tokens)
	from := listOf(distinct(clients), explain.Clean)
	reason := sha256.Sum256([]byte(rejections[0].Error)) // the statistics tell reasons apart by nothing else
	failure, fix := plaintext.SplitFix(rejections[0].Error)
	p := v1.FleetProblem{
		Severity: criticalIf(tokens[len(tokens)-1] != ""), Kind: v1.ProblemRequestsRejected,
		Key:     Key(v1.ProblemRequestsRejected, fmt.Sprintf("%x", reason[:4])),
		Summary: fmt.Sprintf("The gateway has turned away %d requests from %s", count, from),
		Cause:   strings.TrimSpace(explain.Quoted("Error", failure)),
		Next:    `Correct the client. "egressfleet requests --failed" lists its requests.`,
	}
	p.Next = cmp.Or(stepOf(fix), p.Next)
	if len(tokens) == 1 && withToken(tokens[0]) != "" {
		p.Token = tokens[0]
		p.Summary += withToken(p.Token)
	}
	return p
}

// refusedTokenProblems describes the tokens that get nothing but refusals, as when a typo leaves out their only site.
func (in Input) refusedTokenProblems() (problems []v1.FleetProblem) {
	if in.Statistics == nil {
		return nil
	}

	for _, t := range in.Statistics.Tokens {
		if requests, _ := traffictext.Recent(t); requests > 0 || len(problems) == maxAlike {
			continue
		}
		keepsBeingRefused := func(rule v1.Rule) bool { return t.Refusals[rule] >= minFailures && in.isStillRefused(t, rule) }

		p := v1.FleetProblem{
			Severity: v1.SeverityWarning, Kind: v1.ProblemRequestsRejected, Token: t.Name,
			Summary: "Every recent request" + withToken(t.Name) + " was refused",
		}
		const list = ` "egressfleet requests --failed" lists the hosts.`
		switch {
		case keepsBeingRefused(v1.RuleSites):
			p.Cause = "Their hosts are not among the token's sites."
			p.Next = "Add them to its sites in the tokens file, or correct the crawl." + list
		case keepsBeingRefused(v1.RuleDeny):
			p.Cause = "A rule in gateway.sites denies their hosts."
			p.Next = "Correct the crawl, or give the hosts that it may request a rule with deny: false." + list
		case keepsBeingRefused(v1.RuleRobots):
			p.Cause = "The site's robots.txt disallows their paths."
			p.Next = "Leave those pages out of the crawl. The body of each refusal names the line of robots.txt." + list
		default:
			continue
		}
		problems = append(problems, p)
	}
	return problems
}

// crawlProblems describes the tokens most of whose requests fail. A broad crawl can fail wholly without any one site
// reaching minFailures.
func (in Input) crawlProblems() (problems []v1.FleetProblem) {
	if in.Statistics == nil {
		return nil
	}
	for _, t := range in.Statistics.Tokens {
		r := runOf(t, in.Now)
		if !r.isFailing() || !r.isCritical() || len(problems) == maxAlike {
			continue
		}
		fix := "Check the crawler's URLs and its proxy user name."
		if t.Cause == "rateLimited" {
			fix = "Send fewer requests at once, or lower the rate in gateway.sites."
		}
		problems = append(problems, v1.FleetProblem{
			Severity: v1.SeverityCritical, Kind: v1.ProblemCrawlFailing, Token: t.Name, Since: t.FailingSince,
			Summary: fmt.Sprintf("%s requests%s failed", r, withToken(t.Name)),
			Cause: "The most frequent cause is: " + explain.Clean(traffictext.Cause(t.Cause)) + "." +
				explain.Quoted("Latest error", in.latestErrorOfToken(t.Name)),
			Next: fix + ` "egressfleet requests --failed" lists the failures, ` +
				`and "egressfleet top --by exit" shows whether only some exits fail.`,
		})
	}
	return problems
}

func (in Input) latestErrorOfToken(token string) string {
	for _, r := range slices.Backward(in.Requests) {
		if failure := errorOf(r); r.Token == token && isCounted(r) && failure != "" {
			return failure
		}
	}
	return ""
}
