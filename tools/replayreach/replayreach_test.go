package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/testcache"
	"github.com/egressfleet/egressfleet/testsuite/replay"
)

func TestRecordedHistories_ReachEveryFunctionAndVersion(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: compiles the replay test with coverage")
	}
	testcache.Depend("../..")
	if err := run(t.Context(), t.Output(), options{root: "../..", histories: "../.."}); err != nil {
		t.Fatal(err)
	}
}

func TestRun_KeepsWhatIsNewAndNamesWhatIsLeft(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: compiles the replay test with coverage")
	}
	testcache.Depend("../..")
	const recorded = "workflows/proxy/testdata/replay/"
	o := options{root: "../..", histories: t.TempDir(), candidates: t.TempDir(), verbose: true}
	require.ErrorContains(t, run(t.Context(), t.Output(), o), "no test has recorded a history")

	copyHistory := func(name, to string, padding int) {
		text, err := os.ReadFile(filepath.Join(o.root, recorded, name))
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Dir(to), 0o750))
		require.NoError(t, os.WriteFile(to, append(text, strings.Repeat(" ", padding)...), 0o600))
	}
	copyHistory("create-run-delete.v12.0.json", filepath.Join(o.histories, recorded, "plain.v12.0.json"), 0)
	copyHistory("create-run-delete.v12.0.json", filepath.Join(o.candidates, "proxy/same.v12.55.json"), 0)
	copyHistory("vm-boots-slowly.v12.0.json", filepath.Join(o.candidates, "proxy/boots.v12.55.json"), 0)
	copyHistory("quota.v12.0.json", filepath.Join(o.candidates, "proxy/large.v12.55.json"), maxHistorySize)

	var out strings.Builder
	err := run(t.Context(), &out, o)
	require.ErrorContains(t, err, "no history reaches pool.Run")
	require.ErrorContains(t, err, "make replay-record")
	require.Contains(t, out.String(), "left out large.v12")
	require.Regexp(t, `workflows/pool/workflow.go:\d+ pool.Run`, out.String())
	kept, err := fs.Glob(os.DirFS(filepath.Join(o.histories, recorded)), "*")
	require.NoError(t, err)
	require.Equal(t, []string{"boots.v12.0.json", "plain.v12.0.json"}, kept)
}

const sampleFile = "workflows/sample/sample.go"

// sample has its blocks on lines of their own, so that a test can name a block by its line.
const sample = `package sample
func run(ctx workflow.Context) {
	version := workflow.GetVersion(ctx, "run", 1, versionNewest)
	if version >= versionNewest {
		step(ctx)
	}
	switch {
	case e.patch.Applies(ctx, "patch"):
		step(ctx)
	}
}
func step(ctx workflow.Context) {
	send(ctx)
}
func validateInput(ctx workflow.Context) {
	check(ctx)
}
func format() {
	print()
}
`

func TestReport_NamesEachGap(t *testing.T) {
	t.Parallel()
	code, err := readSource(fstest.MapFS{
		sampleFile:                        {Data: []byte(sample)},
		"workflows/sample/sample_test.go": {Data: []byte("package sample; func helper(workflow.Context) {}")},
	})
	require.NoError(t, err)
	const validator, formatter = 16, 19
	newest := func(line int) replay.VersionAnswer {
		return replay.VersionAnswer{File: sampleFile, Line: line, IsNewest: true}
	}
	allVersions := []replay.VersionAnswer{newest(3), newest(8)}

	for name, tc := range map[string]struct {
		missedLine int
		statements int // of that line's block
		versions   []replay.VersionAnswer
		want       string
	}{
		"none":        {versions: allVersions},
		"a validator": {missedLine: validator, statements: 50, versions: allVersions},
		"no workflow": {missedLine: formatter, statements: 50, versions: allVersions},
		"a function":  {missedLine: 13, statements: 1, versions: allVersions, want: ":12: no history reaches sample.step"},
		"an if":       {missedLine: 5, statements: 1, versions: allVersions, want: ":4: no history takes this branch"},
		"a case":      {missedLine: 9, statements: 1, versions: allVersions, want: ":8: no history takes this branch"},
		"statements":  {missedLine: 7, statements: 10, versions: allVersions, want: "less than 94% of the statements"},
		"a patch":     {versions: allVersions[:1], want: ":8: no history has the newest version"},
		"an older version": {
			versions: []replay.VersionAnswer{{File: sampleFile, Line: 3}, newest(8)},
			want:     ":3: no history has the newest version",
		},
	} {
		t.Run(name, func(t *testing.T) {
			recorded := reach{versions: tc.versions}
			for _, line := range []int{3, 5, 7, 9, 13, validator, formatter} {
				b := block{span: span{file: sampleFile, start: position{line, 3}}, statements: 20, reached: true}
				if line == tc.missedLine {
					b.statements = tc.statements
					b.reached = false
				}
				recorded.blocks = append(recorded.blocks, b)
			}

			gaps := newReport(code, recorded).gaps
			if tc.want == "" {
				require.Empty(t, gaps)
				return
			}
			require.Len(t, gaps, 1)
			require.Contains(t, gaps[0], tc.want)
		})
	}
}

func TestReport_CountsDecisionsOfAPackageThatIsNotLinked(t *testing.T) {
	t.Parallel()
	code, err := readSource(fstest.MapFS{"workflows/new/decide.go": {Data: []byte("package new; func decide() {}")}})
	require.NoError(t, err)
	require.Equal(t, []string{"workflows/new/decide.go:1: no history reaches new.decide"}, newReport(code, reach{}).gaps)
}

func TestChoose_KeepsTheSmallestThatReachSomethingNew(t *testing.T) {
	t.Parallel()
	chosen := choose([]string{"a"}, []candidate{
		{"nothing new", 1, []string{"a"}},
		{"small", 2, []string{"a", "b"}},
		{"the same, but larger", 3, []string{"b"}},
		{"the only one with c", 4, []string{"c"}},
	})
	var files []string
	for _, c := range chosen {
		files = append(files, c.file)
	}
	require.ElementsMatch(t, []string{"small", "the only one with c"}, files)
}

func TestKeys_TellVersionsApart(t *testing.T) {
	t.Parallel()
	on := func(version int) reach {
		return reach{
			blocks:   []block{{span: span{file: sampleFile}, reached: true}, {span: span{file: "missed.go"}}},
			versions: []replay.VersionAnswer{{File: sampleFile, Line: 3, Version: version}},
		}
	}
	require.Empty(t, choose(on(1).keys(), []candidate{{reaches: on(1).keys()}}))
	require.Len(t, choose(on(1).keys(), []candidate{{reaches: on(2).keys()}}), 1)
	require.NotContains(t, strings.Join(on(1).keys(), " "), "missed.go")
}

func TestStore_OverwritesNoHistory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(t.TempDir(), "boots.v12.5551234.json")
	for _, text := range []string{"first", "second"} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		_, err := store(file, dir)
		require.NoError(t, err)
	}
	for name, want := range map[string]string{"boots.v12.0.json": "first", "boots.v12.1.json": "second"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Equal(t, want, string(text))
	}
}
