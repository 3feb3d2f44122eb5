package keypair

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/reload"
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
	now := time.Now().Add(time.Hour)
	source := files.Source("certificate", slog.New(slog.NewTextHandler(&log, nil)))
	source.Now = func() time.Time { return now }
	p, err := reload.Open(source, nil)
	require.NoError(t, err)
	first := p.Current().Certificate
	later := func() *tls.Certificate {
		for range 2 {
			now = now.Add(reload.Quiet)
			p.State()
		}
		return p.Current().Certificate
	}
	require.Same(t, first, later(), "nothing has changed")

	other := files
	other.Key = filepath.Join(t.TempDir(), "elsewhere")
	issue(t, other)
	require.Same(t, first, later(), "mismatched key during a rotation")
	require.Contains(t, log.String(), files.Key)
	require.NotContains(t, log.String(), "PRIVATE")
	issue(t, files)
	require.NotSame(t, first, later())
	second := p.Current().Certificate
	require.NoError(t, os.Remove(files.Key))
	require.Same(t, second, later())
}

func TestOpen_ErrorsNameFiles(t *testing.T) {
	t.Parallel()
	files := tempFiles(t)
	_, err := reload.Open(files.Source("certificate", nil), nil)
	require.ErrorContains(t, err, "the.certificate: open "+files.Certificate)
	issue(t, files)
	require.NoError(t, os.WriteFile(files.Key, []byte("s3cret"), 0o600))
	_, err = reload.Open(files.Source("certificate", nil), nil)
	require.ErrorContains(t, err, "the.certificate "+files.Certificate+" with the.key "+files.Key)
	require.NotContains(t, err.Error(), "s3cret")
	require.NoError(t, os.Remove(files.Key))
	_, err = reload.Open(files.Source("certificate", nil), nil)
	require.ErrorContains(t, err, "the.key: open "+files.Key)
}
