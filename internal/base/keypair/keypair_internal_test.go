package keypair

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

func tempFiles(t *testing.T) Files {
	dir := t.TempDir()
	return Files{
		Certificate: filepath.Join(dir, "tls.crt"), Key: filepath.Join(dir, "tls.key"),
		CertificateSetting: "the.certificate", KeySetting: "the.key",
	}
}

func issue(t *testing.T, to Files) {
	t.Helper()
	certificates.Write(t, to.Certificate, to.Key)
}

func TestPair_ReloadsOnlyValidCertificates(t *testing.T) {
	t.Parallel()
	files := tempFiles(t)
	issue(t, files)
	var log bytes.Buffer
	p, err := Open(files, slog.New(slog.NewTextHandler(&log, nil)))
	require.NoError(t, err)
	first := p.Current()
	reload := func() *tls.Certificate { p.readAt = time.Time{}; return p.Current() }
	require.Same(t, first, reload(), "nothing has changed")

	other := files
	other.Key = filepath.Join(t.TempDir(), "elsewhere")
	issue(t, other)
	require.Same(t, first, reload(), "mismatched key during a rotation")
	require.Contains(t, log.String(), files.Key)
	require.NotContains(t, log.String(), "PRIVATE")
	issue(t, files)
	require.NotSame(t, first, reload())
	second := p.Current()
	require.NoError(t, os.Remove(files.Key))
	require.Same(t, second, reload())
}

func TestPair_RateLimitsErrorLogs(t *testing.T) {
	t.Parallel()
	files := tempFiles(t)
	issue(t, files)
	var log bytes.Buffer
	p, err := Open(files, slog.New(slog.NewTextHandler(&log, nil)))
	require.NoError(t, err)
	key, err := os.ReadFile(files.Key)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		p.readAt = time.Now()
		linesLogged := func(seconds int) int {
			log.Reset()
			for range seconds {
				<-time.After(reloadInterval)
				p.Current()
			}
			return strings.Count(log.String(), "\n")
		}
		require.Zero(t, linesLogged(90))
		require.NoError(t, os.Remove(files.Key))
		require.Equal(t, 1, linesLogged(30), "missing key")
		require.NoError(t, os.WriteFile(files.Key, []byte("none"), 0o600))
		require.Equal(t, 1, linesLogged(60), "invalid key")
		require.Equal(t, 3, linesLogged(180), "still invalid")
		require.NoError(t, os.WriteFile(files.Key, key, 0o600))
		require.Zero(t, linesLogged(90))
		require.NoError(t, os.Remove(files.Key))
		require.Equal(t, 1, linesLogged(1), "missing again")
	})
}

func TestOpen_ErrorsNameFiles(t *testing.T) {
	t.Parallel()
	files := tempFiles(t)
	_, err := Open(files, slog.Default())
	require.ErrorContains(t, err, "the.certificate: open "+files.Certificate)
	issue(t, files)
	require.NoError(t, os.WriteFile(files.Key, []byte("s3cret"), 0o600))
	_, err = Open(files, slog.Default())
	require.ErrorContains(t, err, "the.certificate "+files.Certificate+" with the.key "+files.Key)
	require.NotContains(t, err.Error(), "s3cret")
	require.NoError(t, os.Remove(files.Key))
	_, err = Open(files, slog.Default())
	require.ErrorContains(t, err, "the.key: open "+files.Key)
}
