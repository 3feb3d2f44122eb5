package aws_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/credentials/logincreds"
	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"
	"github.com/stretchr/testify/assert"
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

// storeConsoleToken stores an expired token of "aws login" without its region, as older versions of that command do.
func storeConsoleToken(t *testing.T, session string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	der, err := x509.MarshalECPrivateKey(key)
	require.NoError(t, err)
	file, err := logincreds.StandardCachedTokenFilepath(session, "")
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	const format = `{"clientId": "c", "refreshToken": "r", "dpopKey": %q, "accessToken": {"accessKeyId": "a",
		"secretAccessKey": "s", "sessionToken": "t", "accountId": "123456789012", "expiresAt": "2020-01-01T00:00:00Z"}}`
	dpopKey := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, format, dpopKey), 0o600))
}

func TestLogin_IsBlamedOnlyForTheValidationExceptionOfItsRenewal(t *testing.T) {
	for name, c := range map[string]struct {
		profile, refusedPath string
		isNamed              bool
	}{
		"renewal":               {"console", "/v1/token", true},
		"role of a valid login": {"role", "/", false},
		"IAM Identity Center":   {"person", "/federation/credentials", false},
	} {
		t.Run(name, func(t *testing.T) {
			issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != c.refusedPath {
					_, _ = fmt.Fprintf(w, `{"roleCredentials": {"accessKeyId": "a", "secretAccessKey": "s", "expiration": %d}}`,
						time.Now().Add(time.Hour).UnixMilli())
					return
				}
				w.Header().Set("X-Amzn-Errortype", "ValidationException")
				w.WriteHeader(http.StatusBadRequest)
				if r.URL.Path == "/" {
					_, _ = fmt.Fprint(w, "<ErrorResponse><Error><Code>ValidationException</Code></Error></ErrorResponse>")
				}
			}))
			t.Cleanup(issuer.Close)
			f, dir := newChainFixture(t, c.profile)
			t.Setenv("HOME", dir)
			for _, service := range []string{"SSO", "SSO_OIDC", "STS", "SIGNIN"} {
				t.Setenv("AWS_ENDPOINT_URL_"+service, issuer.URL)
			}
			require.NoError(t, os.WriteFile(filepath.Join(dir, "config"), []byte(loginProfiles), 0o600))
			storeConsoleToken(t, "arn:aws:iam::123456789012:user/person")
			storeSSOToken(t, time.Now().Add(time.Hour))

			_, err := f.ListByTag(t.Context())
			require.ErrorContains(t, err, "ValidationException")
			if c.isNamed {
				require.ErrorContains(t, err, `run "aws login --profile console"`)
				require.ErrorIs(t, err, providers.ErrTransient)
			} else {
				require.NotContains(t, err.Error(), "login --profile")
			}
		})
	}
}

func TestLogin_IsTheSourceOfARole(t *testing.T) {
	const (
		session  = "arn:aws:iam::123456789012:user/person"
		loginKey = "ASIALOGIN"
		source   = "source_profile = console\n[profile console]\nlogin_session = " + session + "\n"
	)
	var hasEnded atomic.Bool
	f := newRoleFixture(t, source, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/":
			assert.Contains(t, r.Header.Get("Authorization"), "Credential="+loginKey+"/")
			assumedRole(w, r)
		case hasEnded.Load():
			w.Header().Set("X-Amzn-Errortype", "ValidationException")
			w.WriteHeader(http.StatusBadRequest)
		default:
			_, _ = fmt.Fprintf(w, `{"expiresIn": 900, "refreshToken": "r", "tokenType": "aws_sigv4", "accessToken":
				{"accessKeyId": %q, "secretAccessKey": "s", "sessionToken": "t"}}`, loginKey)
		}
	})
	t.Setenv("HOME", t.TempDir())
	t.Setenv("AWS_ENDPOINT_URL_SIGNIN", os.Getenv("AWS_ENDPOINT_URL_STS"))
	storeConsoleToken(t, session)

	hasEnded.Store(true)
	_, err := f.ListByTag(t.Context())
	require.ErrorContains(t, err, `run "aws login --profile console"`)

	hasEnded.Store(false)
	f.create(newRequest()) // the fake accepts only the role's key
}

func TestChain_AsksEachIssuerInItsRegionAndEC2InTheProxies(t *testing.T) {
	const (
		session = "arn:aws:iam::123456789012:user/person"
		login   = "login_session = " + session + "\n"
		role    = "role_arn = arn:aws:iam::123456789012:role/proxies\n"
		home    = "region = eu-north-1\n"
	)
	for name, c := range map[string]struct {
		profile, variable string
		refusals          int32 // of the first renewals
		want              string
	}{
		"login":                         {login + home, "", 0, "eu-north-1"},
		"login beside AWS_REGION":       {login + home, "ap-south-1", 0, "eu-north-1"},
		"login in AWS_REGION":           {login + home, "ap-south-1", 1, "ap-south-1"},
		"login with --region":           {login + home, "ap-south-1", 2, region},
		"login without a region":        {login, "", 0, region},
		"role beside another partition": {role + home + sourceKeys, "cn-north-1", 0, region},
	} {
		t.Run(name, func(t *testing.T) {
			var renewals atomic.Int32
			issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Path == "/":
					assumedRole(w, r)
				case renewals.Add(1) <= c.refusals:
					w.Header().Set("X-Amzn-Errortype", "ValidationException")
					w.WriteHeader(http.StatusBadRequest)
				default:
					_, _ = fmt.Fprintf(w, `{"expiresIn": 900, "refreshToken": "r", "tokenType": "aws_sigv4", "accessToken":
						{"accessKeyId": %q, "secretAccessKey": "s", "sessionToken": "t"}}`, ec2fake.AccessKey)
				}
			}))
			t.Cleanup(issuer.Close)
			f, dir := newChainFixture(t, "")
			t.Setenv("HOME", dir)
			t.Setenv("AWS_REGION", c.variable)
			t.Setenv("AWS_ENDPOINT_URL_SIGNIN", issuer.URL)
			t.Setenv("AWS_ENDPOINT_URL_STS", issuer.URL)
			require.NoError(t, os.WriteFile(filepath.Join(dir, "config"), []byte("[default]\n"+c.profile), 0o600))
			storeConsoleToken(t, session)
			f.ObserveRequests(func(ctx context.Context) { assert.Equal(t, region, middleware.GetRegion(ctx)) })

			f.list()
			require.Equal(t, c.want, f.IssuerRegion())
		})
	}
}
