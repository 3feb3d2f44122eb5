package reload

import (
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/filetime"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

// numberFile is a file that holds a number, with a manual clock.
type numberFile struct {
	t      *testing.T
	path   string
	now    time.Time
	log    output.Log
	parses int
}

func newNumberFile(t *testing.T, text string) *numberFile {
	f := &numberFile{t: t, path: filepath.Join(t.TempDir(), "number"), now: time.Unix(1e9, 0)}
	f.write(text)
	return f
}

func (f *numberFile) write(text string) { filetime.Write(f.t, f.path, text, f.now) }

func (f *numberFile) pass(d time.Duration) { f.now = f.now.Add(d) }

func (f *numberFile) source() Source[int] {
	return Source[int]{
		Name:  "number",
		Paths: []string{f.path},
		Read: func() (Texts, error) {
			text, err := os.ReadFile(f.path)
			return Texts{text}, err
		},
		Parse: func(texts Texts) (int, error) {
			f.parses++
			return strconv.Atoi(string(texts[0]))
		},
		Keep: func(n int) Texts { return Texts{[]byte(strconv.Itoa(n))} },
		Recover: func(last Record, _ Texts) (int, string, error) {
			n, err := strconv.Atoi(string(last.Kept[0]))
			return n, "", err
		},
		Log: slog.New(slog.NewTextHandler(&f.log, nil)),
		Now: func() time.Time { return f.now },
	}
}

func mustOpen(t *testing.T, source Source[int], memory Memory) *Value[int] {
	t.Helper()
	v, err := Open(source, memory)
	require.NoError(t, err)
	return v
}

func TestValue_AppliesAnEditOnceItHasStoppedChanging(t *testing.T) {
	t.Parallel()
	f := newNumberFile(t, "1")
	v := mustOpen(t, f.source(), nil)
	for _, text := range []string{"", "2", "23", "234"} {
		f.write(text)
		f.pass(Quiet - time.Millisecond)
		require.Equal(t, 1, v.Current())
		require.NoError(t, v.Err())
		require.Equal(t, text, string(v.Peek()[0]))
	}
	f.pass(time.Millisecond)
	require.Equal(t, 234, v.Current())
	require.Nil(t, v.Peek())
}

func TestValue_JudgesAnEditByItsTimeWhenReadsAreRare(t *testing.T) {
	t.Parallel()
	for name, watched := range map[string]func(string) string{"file": filepath.Clean, "directory": filepath.Dir} {
		f := newNumberFile(t, "1")
		require.NoError(t, os.Chtimes(filepath.Dir(f.path), f.now, f.now))
		source := f.source()
		source.Paths = []string{watched(f.path)}
		v := mustOpen(t, source, nil)
		f.write("2")
		f.pass(time.Hour)
		require.Equal(t, 2, v.Current(), name)
		f.pass(time.Hour)
		f.write("3")
		require.Equal(t, 2, v.Current(), name)
	}
}

func TestValue_BearsAWrongModificationTime(t *testing.T) {
	t.Parallel()
	for _, skew := range []time.Duration{-time.Hour, time.Hour} {
		f := newNumberFile(t, "1")
		v := mustOpen(t, f.source(), nil)
		f.pass(Interval)
		filetime.Write(t, f.path, "2", f.now.Add(skew))
		require.Equal(t, 1, v.Current(), skew)
		f.pass(Quiet)
		require.Equal(t, 2, v.Current(), skew)
	}
}

func TestValue_LogsEachErrorOnce(t *testing.T) {
	t.Parallel()
	f := newNumberFile(t, "1")
	source := f.source()
	source.Retry = true
	v := mustOpen(t, source, nil)
	errorsAfter := func(text string) int {
		f.write(text)
		for range 3 {
			f.pass(Quiet)
			require.Equal(t, 1, v.Current())
		}
		return strings.Count(f.log.String(), "cannot reload the number")
	}
	since := f.now.Add(Quiet)
	require.Equal(t, 1, errorsAfter("a"))
	require.Equal(t, 2, errorsAfter("b"))
	require.Equal(t, since, v.State().Since)
	require.Equal(t, 2, errorsAfter("1"))
	require.Zero(t, v.State().Since)
	require.Equal(t, 3, errorsAfter("b"))
}

func TestValue_ParsesTheSameContentAgainOnlyWithRetry(t *testing.T) {
	t.Parallel()
	for retry, want := range map[bool]int{false: 2, true: 4} {
		f := newNumberFile(t, "1")
		source := f.source()
		source.Retry = retry
		v := mustOpen(t, source, nil)
		for _, text := range []string{"1", "a", "a", "a"} {
			f.write(text)
			f.pass(Quiet)
			v.State()
		}
		require.Equal(t, want, f.parses, retry)
	}
}

func TestOpen_RecoversOnlyAFileThatHasWorked(t *testing.T) {
	t.Parallel()
	f := newNumberFile(t, "7")
	memory := Memory{"number": mustOpen(t, f.source(), nil).State().Record}
	f.write("seven")
	v := mustOpen(t, f.source(), memory)
	require.Equal(t, 7, v.Current())
	require.ErrorContains(t, v.Err(), "seven")
	require.Equal(t, memory["number"], v.State().Record, "for the start after this one")

	source := f.source()
	source.Recover = Without[int]("there is none")
	require.Equal(t, "cannot load the number, so there is none", mustOpen(t, source, memory).State().Message())
	source.Recover = nil
	_, err := Open(source, memory)
	require.ErrorContains(t, err, "seven")

	for name, other := range map[string]Memory{
		"no memory":      nil,
		"another path":   {"number": {Paths: []string{"other"}, Kept: memory["number"].Kept}},
		"damaged record": {"number": {Paths: []string{f.path}, Kept: Texts{nil}}},
	} {
		_, err := Open(f.source(), other)
		require.ErrorContains(t, err, "seven", name)
	}
}

func TestResume_ReportsAMissingFileAtOnce(t *testing.T) {
	t.Parallel()
	source := Source[int]{
		Paths: []string{filepath.Join(t.TempDir(), "gone")},
		Read:  func() (Texts, error) { return nil, fs.ErrNotExist },
	}
	value := Resume(source, nil, 1)
	require.ErrorIs(t, value.Err(), fs.ErrNotExist)
	require.Equal(t, 1, value.Current())
}

func TestValue_DoesNotBlameAFileForALackOfDescriptors(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"read", "parse"} {
		f := newNumberFile(t, "1")
		failing := ""
		lack := &fs.PathError{Op: "open", Path: f.path, Err: syscall.EMFILE}
		plain := f.source()
		source := f.source()
		source.Read = func() (Texts, error) {
			if failing == "read" {
				return nil, lack
			}
			return plain.Read()
		}
		source.Parse = func(texts Texts) (int, error) {
			if failing == "parse" {
				return 0, lack
			}
			return plain.Parse(texts)
		}
		v := mustOpen(t, source, nil)

		failing = step
		f.write("2")
		for range 3 {
			f.pass(Quiet)
			require.NoError(t, v.Err(), step)
			require.Equal(t, 1, v.Current(), step)
		}

		failing = ""
		f.pass(Quiet)
		require.Equal(t, 2, v.Current(), step)
	}
}
