package outcome

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExitCode_IsZeroOnlyOnSuccess(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		passed     bool
		err        error
		code       int
		wantStderr string
	}{
		"clean":                {true, nil, 0, ""},
		"failed":               {false, nil, 1, ""},
		"error":                {false, errors.New("no server"), 1, "gcp: no server\n"},
		"passed with an error": {true, errors.New("no server"), 1, "gcp: no server\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var stdout, stderr strings.Builder
			code := exitCode(t.Context(), "gcp", func(_ context.Context, stdout io.Writer) (bool, error) {
				_, _ = io.WriteString(stdout, "the last line\n")
				return c.passed, c.err
			}, &stdout, &stderr)
			require.Equal(t, c.code, code)
			require.Equal(t, c.wantStderr, stderr.String())
			require.Equal(t, "the last line\n", stdout.String())
		})
	}
}
