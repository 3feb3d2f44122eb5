package worker

import (
	"context"
	"slices"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/status"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

// problemSources are the parts of a process that start or change after it has begun to serve /v1/status.
type problemSources struct {
	mu           sync.Mutex
	settings     settingsState
	issuer       *ca.Issuer // may be nil
	keyFailure   string     // see identityKeys.failure
	certificates []portCertificate
	schedules    *scheduleMetrics // may be nil
}

// portCertificate is the certificate that a section of the settings names, such as api.tls.
type portCertificate struct {
	section string
	pair    *keypair.Pair
}

// settingsState is what has become of the edits of the settings file.
type settingsState struct {
	failure      string
	needsRestart []string
	overridden   []string
}

func (s *problemSources) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// problems returns what is wrong with this process, and what its supervisor knows.
func (p *process) problems(ctx context.Context) (result status.Process) {
	if s := p.opts.Supervisor; s != nil && s.Start.ProblemsSocket != "" {
		problems, err := supervision.AskProblems(ctx, s.Start.ProblemsSocket)
		// The supervisor learns only at its next check that this worker answers.
		problems = slices.DeleteFunc(problems, func(p v1.FleetProblem) bool { return p.Kind == v1.ProblemWorkerDown })
		result = status.Process{Problems: problems, Supervised: err == nil}
	}
	result.Problems = slices.Concat(result.Problems, p.fileProblems(), p.sources.problems(p.restartFix(), time.Now()))
	return result
}

func (p *process) restartFix() string {
	if p.canRestart() {
		return `Run "egressfleet restart". It drops no connection.`
	}
	return "Restart the worker."
}

// canRestart reports whether "egressfleet restart" applies to this process. "dev" passes no listeners.
func (p *process) canRestart() bool {
	return p.opts.Supervisor != nil && len(p.opts.Supervisor.Listeners) > 0
}

func (p *process) fileProblems() (problems []v1.FleetProblem) {
	if p.providers != nil {
		if s := p.providers.Status(); s.Fault != "" {
			problem := status.InvalidEdit("providers file", s.Fault)
			problem.Since = s.Since
			problems = append(problems, problem)
		}
	}
	if p.tokens != nil {
		if err := p.tokens.Err(); err != nil {
			problems = append(problems, status.InvalidEdit("tokens file", err.Error()))
		}
	}
	if failure := p.keys.Failure(); failure != "" {
		problems = append(problems, status.InvalidEdit("directory of encryption keys", failure))
	}
	if p.upstreams != nil && p.upstreams.Failure() != "" {
		problems = append(problems, status.ListFailing(p.upstreams.Failure(), len(p.upstreams.Entries())))
	}
	return problems
}

func (s *problemSources) problems(restartFix string, now time.Time) (problems []v1.FleetProblem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.settings.failure != "" {
		problems = append(problems, status.InvalidEdit("settings file", s.settings.failure))
	} else if len(s.settings.needsRestart) > 0 { // a restart would fail while the file is invalid
		problems = append(problems, status.NeedsRestart(s.settings.needsRestart, restartFix))
	}
	if len(s.settings.overridden) > 0 {
		problems = append(problems, status.Overridden(s.settings.overridden))
	}
	for _, c := range s.certificates {
		problems = append(problems, certificateProblems(c.section, c.pair, now)...)
	}
	if s.keyFailure != "" {
		problems = append(problems, status.InvalidEdit("key for signed requests", s.keyFailure))
	}
	if s.issuer != nil {
		problems = append(problems, issuerProblems(s.issuer, now)...)
	}
	if s.schedules != nil {
		problems = append(problems, status.Schedules(s.schedules.summaries())...)
	}
	return problems
}

func certificateProblems(section string, pair *keypair.Pair, now time.Time) (problems []v1.FleetProblem) {
	if failure := pair.Failure(); failure != "" {
		problems = append(problems, status.InvalidEdit("certificate of "+section, failure))
	}
	if leaf := pair.Current().Leaf; leaf != nil && status.ExpiresSoon(leaf.NotBefore, leaf.NotAfter, now) {
		problems = append(problems, status.Expiring("The certificate of "+section, leaf.NotAfter, now,
			"Replace the files that "+section+" names. They are read again without a restart."))
	}
	return problems
}

func issuerProblems(issuer *ca.Issuer, now time.Time) (problems []v1.FleetProblem) {
	notBefore, notAfter, failure := issuer.State()
	if failure != "" {
		problems = append(problems, status.InvalidEdit("CA for tls-intercept", failure))
	}
	if status.ExpiresSoon(notBefore, notAfter, now) {
		problems = append(problems, status.Expiring("The CA for tls-intercept", notAfter, now,
			`Make a new one with "egressfleet ca create", let the clients trust it, and then name it in gateway.intercept.`))
	}
	return problems
}
