package ca

import (
	"crypto/x509"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestGenerate_MakesDistinctCAsThatCannotDelegate(t *testing.T) {
	t.Parallel()
	first, second := generated(t), generated(t)
	c := first.certificate
	require.NotEqual(t, first.keyPEM, second.keyPEM)
	require.NotEqual(t, c.Subject.String(), second.certificate.Subject.String())
	require.NotEqual(t, c.SerialNumber, second.certificate.SerialNumber)
	require.Equal(t, x509.ECDSAWithSHA256, c.SignatureAlgorithm)
	require.True(t, c.MaxPathLenZero)
	require.NotEmpty(t, c.SubjectKeyId, "strict verifiers require it")
	require.Equal(t, []string{"2.5.29.15", "2.5.29.19"}, criticalExtensions(c), "key usage and basic constraints")
	require.Empty(t, c.ExcludedIPRanges)
	require.NoError(t, checkAuthority(c, time.Now().Add(-23*time.Hour)))
	require.NoError(t, checkAuthority(c, time.Now().Add(4*365*day)))
}

func criticalExtensions(c *x509.Certificate) (ids []string) {
	for _, e := range c.Extensions {
		if e.Critical {
			ids = append(ids, e.Id.String())
		}
	}
	return ids
}

func TestGenerate_ConstrainsToNormalisedDomains(t *testing.T) {
	t.Parallel()
	c := generated(t, "Shop.Example.", "shop.example", "bücher.example", "localhost").certificate
	require.Equal(t, []string{"shop.example", "xn--bcher-kva.example", "localhost"}, c.PermittedDNSDomains)
	require.True(t, c.PermittedDNSDomainsCritical)
	require.Equal(t, "[0.0.0.0/0 ::/0]", fmt.Sprint(c.ExcludedIPRanges))
}

func TestGenerate_RejectsWhatIsNoDomain(t *testing.T) {
	t.Parallel()
	for domain, want := range map[string]string{
		"*.shop.example": "is a wildcard", ".shop.example": "is a wildcard",
		"https://me:s3nt1nel@shop.example": "a URL is not a domain", "shop.example/": "a URL is not a domain",
		"192.0.2.1": "is an IP address", "[::1]": "is an IP address", "10.0.0.0/8": "is an IP address or network",
		"": `"" is not a domain`, "shop.example:443": "without a port", "a.example b.example": "give one DNS name",
	} {
		_, _, err := Generate([]string{"fine.example", domain}, time.Now())
		require.ErrorContains(t, err, want, domain)
		require.NotContains(t, err.Error(), "s3nt1nel")
	}
}
