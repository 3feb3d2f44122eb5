package proxylist

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
)

func write(t testing.TB, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func open(t testing.TB, text string) (*File, *bytes.Buffer) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "list")
	write(t, path, text)
	var log bytes.Buffer
	f, err := Open(path, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	require.NoError(t, err)
	return f, &log
}

func pathOf(f *File) string { return f.source.(*diskSource).path }

func reloadTwice(t *testing.T, f *File) (changed bool) {
	t.Helper()
	require.False(t, f.Reload(t.Context()), "new content needs a second read")
	return f.Reload(t.Context())
}

func gauges(t *testing.T, f *File) map[string]int {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(f))
	families, err := registry.Gather()
	require.NoError(t, err)
	values := map[string]int{}
	for _, family := range families {
		key := strings.TrimPrefix(family.GetName(), "egressfleet_gateway_list_")
		values[key] = int(family.GetMetric()[0].GetGauge().GetValue())
	}
	return values
}

func TestOpen_RejectsUnknownOptions(t *testing.T) {
	_, err := Open("list", Options{Scheme: "ftp"})
	require.ErrorContains(t, err, `gateway.upstreamsScheme: "ftp"`)
	_, err = Open("list", Options{Format: "xml"})
	require.ErrorContains(t, err, `gateway.upstreamsFormat: "xml"`)
	require.ErrorContains(t, err, "host:port:user:password")
}

func TestFile_LogsBadLinesOnceByNumber(t *testing.T) {
	f, log := open(t, ip+"\n\n"+strings.Repeat("ann:plum\n", 100))
	require.False(t, reloadTwice(t, f))
	require.Equal(t, maxReported, strings.Count(log.String(), "level=WARN"))
	require.Contains(t, log.String(), "line=3 ")
	require.NotContains(t, log.String(), "plum")
	require.Equal(t, 100, gauges(t, f)["skipped_lines"])
}

func TestID_DiffersByPasswordAndSurvivesEdits(t *testing.T) {
	const plum, pear, fig = ip + ":ann:plum\n", ip + ":ann:pear\n", ip + ":ann:fig\n"
	f, _ := open(t, plum+pear+fig+plum+"http://ann:plum@"+ip)
	before := f.Entries()
	require.Len(t, before, 3)
	require.Len(t, map[string]bool{before[0].ID: true, before[1].ID: true, before[2].ID: true}, 3)
	write(t, pathOf(f), fig+plum)
	require.True(t, reloadTwice(t, f))
	require.Equal(t, []Entry{before[2], before[0]}, f.Entries())
	other, _ := open(t, pear)
	require.Equal(t, before[1:2], other.Entries())
}

func TestID_IsStableAcrossReleases(t *testing.T) {
	f, _ := open(t, ip+"\n"+ip+":ann:plum")
	require.Equal(t, "[static-853df79354f3117a static-ecd8c101ca6b70a4]", fmt.Sprint(f.Entries()))
}

func TestReload_KeepsPreviousListWhenFileIsUnusable(t *testing.T) {
	content := func(text string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	for label, test := range map[string]struct {
		create func(path string) error
		want   string
	}{
		"HTML":       {content("\n<html>Cannot reach\n" + name + "\n</html>"), "HTML or JSON"},
		"JSON":       {content(`{"error":"wrong key plum"}`), "HTML or JSON"},
		"text error": {content("error:429"), "no line is valid"},
		"empty":      {content(""), "has no proxy"},
		"header":     {content("ip,port\n"), "has no proxy"},
		"workbook":   {content("PK\x03\x04\x14\x00"), "save it as UTF-8"},
		"too large":  {content(name + "\n" + strings.Repeat("#", maxFileBytes)), "32 MiB"},
		"missing":    {func(string) error { return nil }, "no such file"},
		"FIFO":       {func(path string) error { return syscall.Mkfifo(path, 0o600) }, "not a regular file"},
	} {
		t.Run(label, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, log := open(t, ip)
				before := f.Entries()
				require.NoError(t, os.Remove(pathOf(f)))
				require.NoError(t, test.create(pathOf(f)))
				for range 2 {
					<-time.After(time.Minute)
					require.False(t, reloadTwice(t, f))
				}
				require.Equal(t, before, f.Entries())
				require.Equal(t, 1, strings.Count(log.String(), test.want), log.String())
				require.Contains(t, log.String(), "age=1m0s")
				require.NotContains(t, log.String(), "plum")
				require.Equal(t, map[string]int{"entries": 1, "skipped_lines": 0, "age_seconds": 120, "error": 1}, gauges(t, f))
				_, err := Open(pathOf(f), Options{})
				require.ErrorContains(t, err, test.want)

				require.NoError(t, os.RemoveAll(pathOf(f)))
				write(t, pathOf(f), ip)
				require.False(t, reloadTwice(t, f))
				require.Equal(t, map[string]int{"entries": 1, "skipped_lines": 0, "age_seconds": 0, "error": 0}, gauges(t, f))
			})
		})
	}
}

func TestReload_NoticesEditsWithSameSizeAndTime(t *testing.T) {
	f, _ := open(t, "192.0.2.9:80")
	info, err := os.Stat(pathOf(f))
	require.NoError(t, err)
	inPlace := func(text string) { write(t, pathOf(f), text) }
	rename := func(text string) {
		write(t, pathOf(f)+".new", text)
		require.NoError(t, os.Rename(pathOf(f)+".new", pathOf(f)))
	}
	symlink := func(text string) {
		write(t, pathOf(f)+text, text)
		require.NoError(t, os.Symlink(pathOf(f)+text, pathOf(f)+".new"))
		require.NoError(t, os.Rename(pathOf(f)+".new", pathOf(f)))
	}
	for i, edit := range []func(string){inPlace, rename, rename, symlink, symlink, inPlace} {
		addr := fmt.Sprintf("192.0.2.%d:80", i)
		edit(addr)
		require.NoError(t, os.Chtimes(pathOf(f), info.ModTime(), info.ModTime()))
		require.True(t, reloadTwice(t, f), i)
		require.Equal(t, addr, f.Entries()[0].Addr)
	}
}

func TestReload_IgnoresHalfWrittenFile(t *testing.T) {
	f, log := open(t, ip)
	before := f.Entries()
	for _, text := range []string{"", "192.0.2.9:80", ip, "192.0.2.9:80", "192.0.2.9:8080"} {
		write(t, pathOf(f), text)
		require.False(t, f.Reload(t.Context()), text)
		require.Equal(t, before, f.Entries())
	}
	require.True(t, f.Reload(t.Context()))
	require.Equal(t, "192.0.2.9:8080", f.Entries()[0].Addr)
	require.NotContains(t, log.String(), "level=ERROR")
}

func TestReload_ReportsChangedLabels(t *testing.T) {
	f, _ := open(t, "ip,port,team\n192.0.2.1,80,shop")
	id := f.Entries()[0].ID
	write(t, pathOf(f), "ip,port,team\n192.0.2.1,80,news")
	require.True(t, reloadTwice(t, f))
	require.Equal(t, id, f.Entries()[0].ID)
}

func tenThousand(login string) string {
	var text strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&text, "gw.example.net:%d%s\n", i+1, login)
	}
	return text.String()
}

func TestReload_DoesNotParseUnchangedFile(t *testing.T) {
	f, _ := open(t, tenThousand(""))
	require.Len(t, f.Entries(), 10_000)
	require.Less(t, testing.AllocsPerRun(5, func() { f.Reload(t.Context()) }), 100.0)
}

func TestOpen_ServesSampleOfLargeListUntilReloaded(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: works on a large data set")
	}
	f, _ := open(t, tenThousand(":ann:plum")+ip+":ann:plum")
	sample := f.Entries()
	require.False(t, f.Loaded())
	require.Len(t, sample, 5001)
	require.Equal(t, "static-ecd8c101ca6b70a4", sample[5000].ID, "the sample reaches the end of the file")

	stopped, stop := context.WithCancel(t.Context())
	stop()
	require.False(t, f.Reload(stopped))
	require.Zero(t, gauges(t, f)["error"])

	require.True(t, f.Reload(t.Context()))
	require.True(t, f.Loaded())
	require.Len(t, f.Entries(), 10_001)
	require.Equal(t, sample[1], f.Entries()[2])
	require.NotEmpty(t, f.Entries()[1].ID)
}

func BenchmarkOpen(b *testing.B) {
	text := tenThousand(":ann:plum")
	for b.Loop() {
		open(b, text)
	}
}

func BenchmarkReload_Unchanged(b *testing.B) {
	f, _ := open(b, tenThousand(":ann:plum"))
	for b.Loop() {
		f.Reload(b.Context())
	}
}
