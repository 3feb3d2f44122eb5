package main

import (
	"fmt"
	"slices"

	"github.com/egressfleet/egressfleet/testsuite/replay"
)

// minPercent is the share of the workflow functions' statements that the histories must reach.
const minPercent = 94

// report compares the workflow code with what the histories reach.
type report struct {
	functions, reachedFunctions   int
	statements, reachedStatements int
	missedBlocks                  []string

	// gaps fail the gate. They are a function that is never entered, a version check that never gets its newest
	// version, a branch on a version that is never taken, and a share of statements below minPercent.
	gaps []string
}

func newReport(code source, recorded reach) report {
	var r report
	for _, f := range code.functions {
		r.addFunction(f, recorded)
	}

	for _, check := range code.versionChecks {
		if !recorded.hasNewestVersionAt(check) {
			r.gaps = append(r.gaps, fmt.Sprintf("%s: no history has the newest version of this check", check))
		}
	}
	for _, branch := range code.versionBranches {
		if !recorded.enters(branch) {
			r.gaps = append(r.gaps, fmt.Sprintf("%s: no history takes this branch on a version", branch))
		}
	}

	if 100*r.reachedStatements < minPercent*r.statements {
		r.gaps = append(r.gaps, fmt.Sprintf("less than %d%% of the statements are reached; "+
			"`go run ./tools/replayreach -v` lists the others", minPercent))
	}
	return r
}

func (r *report) addFunction(f function, recorded reach) {
	r.functions++
	if recorded.enters(f.span) {
		r.reachedFunctions++
	} else {
		r.gaps = append(r.gaps, fmt.Sprintf("%s: no history reaches %s", f.span, f.name))
	}

	for _, b := range recorded.blocks {
		if !f.hasStartOf(b.span) {
			continue
		}
		r.statements += b.statements
		if b.reached {
			r.reachedStatements += b.statements
		} else {
			r.missedBlocks = append(r.missedBlocks, fmt.Sprintf("%s %s", b.span, f.name))
		}
	}
}

func (r report) summary() string {
	return fmt.Sprintf("the histories reach %d of %d workflow functions, and %d of their %d statements (%.1f%%)",
		r.reachedFunctions, r.functions, r.reachedStatements, r.statements,
		100*float64(r.reachedStatements)/float64(r.statements))
}

// enters reports whether a block within s was run. The blocks of a package that is not linked are not listed at all.
func (r reach) enters(s span) bool {
	return slices.ContainsFunc(r.blocks, func(b block) bool { return b.reached && s.hasStartOf(b.span) })
}

func (r reach) hasNewestVersionAt(check span) bool {
	return slices.ContainsFunc(r.versions, func(a replay.VersionAnswer) bool {
		return a.IsNewest && a.File == check.file && a.Line == check.start.line
	})
}
