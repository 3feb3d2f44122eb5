package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/tools/cover"

	"github.com/egressfleet/egressfleet/testsuite/replay"
)

const module = "github.com/egressfleet/egressfleet/"

// position is a place in a file. Both numbers start at 1.
type position struct{ line, column int }

func (p position) isBefore(other position) bool {
	return p.line < other.line || (p.line == other.line && p.column < other.column)
}

// span is a stretch of a file, which is named from the project's root.
type span struct {
	file       string
	start, end position
}

func (s span) String() string { return fmt.Sprintf("%s:%d", s.file, s.start.line) }

// hasStartOf reports whether other begins within s.
func (s span) hasStartOf(other span) bool {
	return s.file == other.file && !other.start.isBefore(s.start) && !s.end.isBefore(other.start)
}

// block is a sequence of statements without a branch, as Go's coverage counts them.
type block struct {
	span
	statements int
	reached    bool
}

// reach is what a replay has run.
type reach struct {
	blocks   []block // of all workflow packages, in the order of the source
	versions []replay.VersionAnswer
}

// replayer runs the replay test, compiled with coverage.
type replayer struct{ histories, scratch string }

func (r replayer) build(ctx context.Context, root string) error {
	//nolint:gosec // the path is a temporary directory
	build := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-coverpkg=./workflows/...", "-o", r.binary(),
		"./testsuite/replay")
	build.Dir = root
	if output, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("building the replay test: %w\n%s", err, output)
	}
	return nil
}

func (r replayer) binary() string { return filepath.Join(r.scratch, "replay.test") }

// historyDir returns the directory of the histories of one package under workflows.
func (r replayer) historyDir(pkg string) string {
	return filepath.Join(r.histories, "workflows", pkg, "testdata", "replay")
}

func (r replayer) replayRecorded(ctx context.Context) (reach, error) {
	files, err := filepath.Glob(filepath.Join(r.historyDir("*"), "*.json"))
	if err != nil {
		return reach{}, err
	}
	return r.replay(ctx, files...)
}

// replay returns what the histories in files reach together. It fails if one of them does not replay.
func (r replayer) replay(ctx context.Context, files ...string) (reach, error) {
	profile := filepath.Join(r.scratch, "profile")
	versions := filepath.Join(r.scratch, "versions")
	args := []string{"-test.run=^TestReplay_ForCoverage$", "-test.coverprofile=" + profile, "-versions=" + versions}
	test := exec.CommandContext(ctx, r.binary(), append(args, files...)...) //nolint:gosec // our own test
	if output, err := test.CombinedOutput(); err != nil {
		return reach{}, fmt.Errorf("replaying: %w\n%s", err, output)
	}

	blocks, err := readProfile(profile)
	if err != nil {
		return reach{}, err
	}
	text, err := os.ReadFile(versions) //nolint:gosec // the path is a temporary directory
	if err != nil {
		return reach{}, err
	}
	result := reach{blocks: blocks}
	err = json.Unmarshal(text, &result.versions)
	return result, err
}

func readProfile(file string) (blocks []block, err error) {
	profiles, err := cover.ParseProfiles(file)
	if err != nil {
		return nil, err
	}
	for _, p := range profiles {
		for _, b := range p.Blocks {
			place := span{
				file:  strings.TrimPrefix(p.FileName, module),
				start: position{b.StartLine, b.StartCol},
				end:   position{b.EndLine, b.EndCol},
			}
			blocks = append(blocks, block{span: place, statements: b.NumStmt, reached: b.Count > 0})
		}
	}
	return blocks, nil
}
