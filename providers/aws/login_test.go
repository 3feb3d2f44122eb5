package aws_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
)

const loginProfiles = `[profile person]
sso_session = work
sso_account_id = 123456789012
sso_role_name = proxies
[profile role]
role_arn = arn:aws:iam::123456789012:role/proxies
source_profile = person
[profile console]
login_session = arn:aws:iam::123456789012:user/person
[sso-session work]
sso_region = us-east-1
sso_start_url = https://sso.example
`

// newLoginFixture has an expired SSO token, and an issuer that answers its refresh with a status and a code.
func newLoginFixture(t *testing.T, profile string, status int, code string) *fixture {
	t.Helper()
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/token" {
			w.Header().Set("X-Amzn-Errortype", code)
			w.WriteHeader(status)
			return
		}
		_, _ = fmt.Fprintf(w, `{"roleCredentials": {"accessKeyId": %q, "secretAccessKey": %q, "expiration": %d}}`,
			ec2fake.AccessKey, ec2fake.SecretKey, time.Now().Add(time.Hour).UnixMilli())
	}))
	t.Cleanup(issuer.Close)
	f, dir := newChainFixture(t, profile)
	t.Setenv("HOME", dir)
	// The chain's own clients ignore AWS_ENDPOINT_URL, and would call AWS.
	for _, service := range []string{"SSO", "SSO_OIDC", "STS", "SIGNIN"} {
		t.Setenv("AWS_ENDPOINT_URL_"+service, issuer.URL)
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "config"), []byte(loginProfiles), 0o600))
	storeSSOToken(t, time.Now().Add(-time.Hour))
	return f
}

func storeSSOToken(t *testing.T, expiry time.Time) {
	t.Helper()
	file, err := ssocreds.StandardCachedTokenFilepath("work")
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	const format = `{"accessToken": "a", "refreshToken": "r", "clientId": "c", "clientSecret": "s", "expiresAt": %q}`
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, format, expiry.Format(time.RFC3339)), 0o600))
}

func TestLogin_IsNamedWithItsCommandWhenExpired(t *testing.T) {
	for profile, command := range map[string]string{
		"person":  "aws sso login --profile person",
		"role":    "aws sso login --profile person",
		"console": "aws login --profile console",
	} {
		t.Run(profile, func(t *testing.T) {
			f := newLoginFixture(t, profile, http.StatusBadRequest, "InvalidGrantException")
			_, err := f.ListByTag(t.Context())
			require.ErrorContains(t, err, command)
			require.ErrorIs(t, err, providers.ErrTransient)
			require.Equal(t, providers.ReasonUnauthorized, f.Check(t.Context())[0].Reason)
		})
	}
}

func TestLogin_IsUsedWhenRenewed(t *testing.T) {
	f := newLoginFixture(t, "person", http.StatusBadRequest, "InvalidGrantException")
	_, err := f.ListByTag(t.Context())
	require.Error(t, err)
	storeSSOToken(t, time.Now().Add(time.Hour))
	f.list()
}

func TestLogin_IsNotBlamedForAnOutage(t *testing.T) {
	f := newLoginFixture(t, "person", http.StatusInternalServerError, "InternalServerException")
	_, err := f.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrTransient)
	require.NotContains(t, err.Error(), "sso login")
}
