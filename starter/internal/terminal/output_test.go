package terminal

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// countingWriter counts the calls that have begun.
type countingWriter struct {
	io.Writer
	calls atomic.Int64
}

func (w *countingWriter) Write(text []byte) (int, error) {
	w.calls.Add(1)
	return w.Writer.Write(text)
}

func readAfterFlush(t *testing.T, out *Output, reader io.Reader, writer io.Closer) string {
	t.Helper()
	go func() {
		out.Flush()
		_ = writer.Close()
	}()
	text, err := io.ReadAll(reader)
	require.NoError(t, err)
	return string(text)
}

func TestOutput_WaitsOnceForAStalledReaderAndLosesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		counted := &countingWriter{Writer: writer}
		out := NewOutput(counted)
		start := time.Now()
		for n := range 3 {
			_, _ = fmt.Fprintln(out, n)
		}
		require.Equal(t, stalledAfter, time.Since(start))
		synctest.Wait()
		require.EqualValues(t, 1, counted.calls.Load(), "concurrent writes could change places")
		require.Equal(t, "0\n1\n2\n", readAfterFlush(t, out, reader, writer))
	})
}

func TestOutput_BoundsWhatWaitsForAStuckReader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		out := NewOutput(writer)
		for range maxQueued + 3 {
			_, _ = fmt.Fprintln(out, "line")
		}
		out.Close()
		want := strings.Repeat("line\n", maxQueued) + "(3 messages are left out here, because nothing read this output)\n"
		require.Equal(t, want, readAfterFlush(t, out, reader, writer))
	})
}

func TestOutput_NeedNotWaitIfNothingWasWritten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		NewOutput(io.Discard).Close()
		require.Zero(t, time.Since(start))
	})
}
