package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxHistorySize leaves out the histories of load tests. A history is replayed by every later commit.
const maxHistorySize = 400 << 10

// candidate is a new history, in a file named <package>/<test>.v<version>.<random>.json.
type candidate struct {
	file    string
	size    int64
	reaches []string // see reach.keys
}

// keepNewHistories copies those histories of dir to the workflows' testdata that reach something new.
func keepNewHistories(ctx context.Context, out io.Writer, r replayer, dir string) error {
	recorded, err := r.replayRecorded(ctx)
	if err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(dir, "*", "*.json"))
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return errors.New("no test has recorded a history; RUN must match a test that starts a worker and a workflow")
	}

	var candidates []candidate
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil {
			return err
		}
		if info.Size() > maxHistorySize {
			fmt.Fprintf(out, "left out %s, which is larger than %d KiB\n", stemOf(file), maxHistorySize>>10)
			continue
		}
		reached, err := r.replay(ctx, file)
		if err != nil {
			return err
		}
		candidates = append(candidates, candidate{file, info.Size(), reached.keys()})
	}

	chosen := choose(recorded.keys(), candidates)
	for _, c := range chosen {
		pkg := filepath.Base(filepath.Dir(c.file))
		stored, err := store(c.file, r.historyDir(pkg))
		if err != nil {
			return err
		}
		fmt.Fprintln(out, "kept", stored)
	}
	fmt.Fprintf(out, "%d of %d new histories reach something that the others do not\n", len(chosen), len(candidates))
	return nil
}

// keys names each block that was run, and each version that a check was answered with.
func (r reach) keys() (keys []string) {
	for _, b := range r.blocks {
		if b.reached {
			keys = append(keys, fmt.Sprintf("%s.%d", b.span, b.start.column))
		}
	}
	for _, a := range r.versions {
		keys = append(keys, fmt.Sprintf("%s:%d version %d", a.File, a.Line, a.Version))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// choose returns the candidates to keep. Together with the recorded histories they reach as much as all candidates do,
// and each reaches something that no other history does. The largest are given up first.
func choose(recorded []string, candidates []candidate) (chosen []candidate) {
	histories := map[string]int{} // how many reach each key
	for _, key := range recorded {
		histories[key]++
	}
	for _, c := range candidates {
		for _, key := range c.reaches {
			histories[key]++
		}
	}

	largestFirst := slices.SortedStableFunc(slices.Values(candidates), func(a, b candidate) int {
		return cmp.Compare(b.size, a.size)
	})
	for _, c := range largestFirst {
		isNeeded := slices.ContainsFunc(c.reaches, func(key string) bool { return histories[key] == 1 })
		if isNeeded {
			chosen = append(chosen, c)
			continue
		}
		for _, key := range c.reaches {
			histories[key]--
		}
	}
	return chosen
}

// store copies a candidate into dir, with the first free number in place of its random one. It never overwrites a
// history, which stands for workflows that may still be running.
func store(file, dir string) (stored string, err error) {
	text, err := os.ReadFile(file) //nolint:gosec // the caller names the directory
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return "", err
	}
	for n := 0; ; n++ {
		stored = filepath.Join(dir, fmt.Sprintf("%s.%d.json", stemOf(file), n))
		f, err := os.OpenFile(stored, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644) //nolint:gosec // a source file
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		_, err = f.Write(text)
		return stored, errors.Join(err, f.Close())
	}
}

// stemOf returns the <test>.v<version> of a candidate's file.
func stemOf(file string) string {
	name := strings.TrimSuffix(filepath.Base(file), ".json")
	return strings.TrimSuffix(name, filepath.Ext(name))
}
