package up

import (
	"regexp"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// quotedCommand finds a command of the CLI or of Temporal in the advice of the status, with its first argument.
var quotedCommand = regexp.MustCompile(`"(egressfleet|temporal) ([a-z-]+)`)

// lastingCommands work in a folder whose fleet has stopped.
var lastingCommands = []string{"backup", "doctor", "down", "help", "init", "restore", "run", "token", "up"}

// adviseOwner returns problems as the fleet's owner should read them. A run's fleet is usually gone by the time that
// someone reads its output or its alerts, so their advice leaves out the sentences that need a running fleet.
func (f *Fleet) adviseOwner(problems []v1.FleetProblem) []v1.FleetProblem {
	if f.owner != ownedByRuns {
		return problems
	}
	for i, p := range problems {
		problems[i].Next = lastingAdvice(p.Next)
	}
	return problems
}

func lastingAdvice(advice string) string {
	sentences := slices.DeleteFunc(strings.SplitAfter(advice, ". "), needsRunningFleet)
	if len(sentences) == 0 {
		return "Read the summary at the end of the run."
	}
	return strings.TrimSpace(strings.Join(sentences, ""))
}

func needsRunningFleet(sentence string) bool {
	return slices.ContainsFunc(quotedCommand.FindAllStringSubmatch(sentence, -1), func(match []string) bool {
		program, command := match[1], match[2]
		return program == "temporal" || !slices.Contains(lastingCommands, command)
	})
}
