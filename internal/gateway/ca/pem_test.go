package ca

import (
	"crypto/x509"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
)

func siteRootsFrom(t *testing.T, text string) (*x509.CertPool, error) {
	t.Helper()
	path := tempFiles(t).Certificate
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	read, err := keypair.ReadPEM(path)
	require.NoError(t, err)
	return SiteRoots(read)
}

func TestSiteRoots_AddsEveryCertificateToTheSystems(t *testing.T) {
	t.Parallel()
	first, second := generated(t), generated(t)
	want, err := x509.SystemCertPool()
	require.NoError(t, err)
	want.AddCert(first.certificate)
	want.AddCert(second.certificate)
	a, b := string(first.chainPEM), string(second.chainPEM)
	for name, text := range map[string]string{
		"plain":               a + b,
		"comments and a key":  "# first\n" + a + string(first.keyPEM) + "\nsubject=second\n" + b,
		"joined on Windows":   strings.ReplaceAll("\ufeff"+a+"\ufeff"+b, "\n", "\r\n"),
		"marks, no line ends": "\ufeff" + strings.TrimSpace(a) + "\ufeff" + strings.TrimSpace(b),
		"no final line ends":  strings.TrimSpace(a) + strings.TrimSpace(b),
	} {
		got, err := siteRootsFrom(t, text)
		require.NoError(t, err, name)
		require.True(t, want.Equal(got), name)
	}
}

func TestSiteRoots_RejectsMissingOrDamagedCertificate(t *testing.T) {
	t.Parallel()
	u := generated(t)
	good := string(u.chainPEM)
	for _, c := range []struct{ text, want string }{
		{"", "holds no certificate"},
		{string(u.keyPEM), "holds no certificate"},
		{string(u.certificate.Raw), "holds no certificate"},
		{good + good[:200], "certificate 2 is cut short"},
		{good[:200] + "\n" + good, "certificate 1 is cut short"},
		{good + good[10:], "lacks its BEGIN CERTIFICATE line"},
		{good + string(encode("CERTIFICATE", []byte("none"))), "certificate 2 is invalid"},
	} {
		_, err := siteRootsFrom(t, c.text)
		require.ErrorContains(t, err, c.want)
	}
}
