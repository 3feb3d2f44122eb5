package proxylist

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

// textSource parses its text at each load.
type textSource struct{ text []byte }

func (s *textSource) load(_ context.Context, p parser, _ int) (*list, error) { return p.parse(s.text) }

// listWithPasswords returns a list in which every tenth entry has the given password, and the others have no login.
func listWithPasswords(entries int, password string) (text []byte) {
	for i := range entries {
		text = fmt.Appendf(text, "10.%d.%d.%d:8080", i>>16, i>>8&255, i&255)
		if i%10 == 0 {
			text = fmt.Appendf(text, ":ann:%s", password)
		}
		text = append(text, '\n')
	}
	return text
}

// BenchmarkReload changes every password of a list. The time per entry should not grow much with the list.
func BenchmarkReload(b *testing.B) {
	const usual = 5000
	for _, entries := range []int{usual, 10 * usual, 100 * usual} {
		b.Run(fmt.Sprint("entries=", entries), func(b *testing.B) {
			source := &textSource{text: listWithPasswords(entries, "pear")}
			f, err := newFile(source, Options{}, slog.Attr{})
			require.NoError(b, err)
			for !f.Loaded() {
				require.True(b, f.Reload(b.Context()), f.Failure())
			}

			for version := 0; b.Loop(); version++ {
				b.StopTimer()
				source.text = listWithPasswords(entries, fmt.Sprint("plum", version))
				b.StartTimer()
				require.True(b, f.Reload(b.Context()), f.Failure())
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*entries), "µs/entry")
		})
	}
}
