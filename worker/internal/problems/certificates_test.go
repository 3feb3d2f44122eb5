package problems

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
)

func TestProblems_FollowCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		certificate, key, err := ca.Generate(nil, time.Now())
		require.NoError(t, err)
		files := keypair.Files{Certificate: filepath.Join(t.TempDir(), "crt"), Key: filepath.Join(t.TempDir(), "key")}
		require.NoError(t, os.WriteFile(files.Certificate, certificate, 0o600))
		require.NoError(t, os.WriteFile(files.Key, key, 0o600))
		pair, err := keypair.Open(files, log)
		require.NoError(t, err)
		issuer, err := ca.Open(files, log)
		require.NoError(t, err)
		at := func(now time.Time) []v1.FleetProblem {
			return append(certificateProblems("api.tls", pair, now), OfIssuer(issuer, now)...)
		}
		require.Empty(t, at(time.Now()))

		expiring := at(pair.Current().Leaf.NotAfter.Add(-72 * time.Hour))
		require.Len(t, expiring, 2)
		require.Equal(t, "The certificate of api.tls expires in 3 days", expiring[0].Summary)
		require.Equal(t, "The CA for tls-intercept expires in 3 days", expiring[1].Summary)

		require.NoError(t, os.WriteFile(files.Key, nil, 0o600))
		<-time.After(time.Second)
		require.Equal(t, []string{v1.ProblemInvalidEdit, v1.ProblemInvalidEdit}, kindsOf(at(time.Now())))
	})
}

func kindsOf(problems []v1.FleetProblem) (kinds []string) {
	for _, p := range problems {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}
