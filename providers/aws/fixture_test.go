package aws_test

import (
	"crypto/rand"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
)

const (
	providerName = "ec2"
	installation = "test"
	region       = ec2fake.Region
	otherRegion  = "eu-west-1"
	sourceRange  = "203.0.113.0/24"
)

func TestMain(m *testing.M) {
	if err := os.Setenv("AWS_EC2_METADATA_DISABLED", "true"); err != nil {
		panic(err)
	}
	m.Run()
}

// fixture is a provider and its fake account.
type fixture struct {
	*aws.Provider
	t      *testing.T
	cloud  *ec2fake.Server
	config aws.Config
	uids   int // the number that requestStartingIn has tried
}

func newFixture(t *testing.T, changes ...func(*aws.Config)) *fixture {
	t.Helper()
	return newFixtureWith(t, ec2fake.Options{}, changes...)
}

func newFixtureWith(t *testing.T, opts ec2fake.Options, changes ...func(*aws.Config)) *fixture {
	t.Helper()
	opts.NoRateLimit = true
	cloud := ec2fake.New(t, opts)
	f := &fixture{t: t, cloud: cloud, config: aws.Config{
		Regions: []string{region}, SourceRanges: []string{sourceRange},
		Endpoint: cloud.URL, CredentialsFile: cloud.CredentialsFile,
	}}
	return f.reopen(installation, changes...)
}

func twoRegions(c *aws.Config) { c.Regions = []string{region, otherRegion} }

// reopen returns another provider for the same account, like that of a second worker.
func (f *fixture) reopen(installation string, changes ...func(*aws.Config)) *fixture {
	f.t.Helper()
	other := *f
	for _, change := range changes {
		change(&other.config)
	}
	p, err := aws.New(f.t.Context(), providerName, installation, other.config)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { require.NoError(f.t, p.Close()) })
	p.PollQuickly()
	other.Provider = p
	return &other
}

func newRequest() providers.CreateRequest {
	return requestFor(rand.Text())
}

func requestFor(uid string) providers.CreateRequest {
	return providers.CreateRequest{
		Name: providers.NameFromUID(uid), UID: uid, Attempt: 1, Installation: installation, Owner: "default/a", Port: 3128,
	}
}

func (f *fixture) create(req providers.CreateRequest) string {
	f.t.Helper()
	id, err := f.Create(f.t.Context(), req)
	require.NoError(f.t, err)
	return id
}

func (f *fixture) list() []providers.Instance {
	f.t.Helper()
	all, err := f.ListByTag(f.t.Context())
	require.NoError(f.t, err)
	return all
}

// settle polls twice, which takes the fake's instance out of pending or shutting-down.
func (f *fixture) settle(id string) (*providers.Instance, error) {
	_, _ = f.Get(f.t.Context(), id)
	return f.Get(f.t.Context(), id)
}

func (f *fixture) remove(id string) {
	f.t.Helper()
	require.NoError(f.t, f.Delete(f.t.Context(), id))
	_, err := f.settle(id)
	require.ErrorIs(f.t, err, providers.ErrNotFound)
}

// only returns the account's only instance that is not shutting down.
func (f *fixture) only() ec2fake.Instance {
	f.t.Helper()
	var live []ec2fake.Instance
	for _, i := range f.cloud.Instances() {
		if i.State != "shutting-down" {
			live = append(live, i)
		}
	}
	require.Len(f.t, live, 1)
	return live[0]
}

// intercept serves the requests that match with handler.
func (f *fixture) intercept(match func(*http.Request) bool, handler http.HandlerFunc) (restore func()) {
	return f.cloud.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
		if match(r) {
			handler(w, r)
			return
		}
		f.cloud.Faults.Next.ServeHTTP(w, r)
	})
}

func calls(action string) func(*http.Request) bool {
	return func(r *http.Request) bool { return ec2fake.ActionOf(r) == action }
}

func inRegion(region string) func(*http.Request) bool {
	return func(r *http.Request) bool { return ec2fake.RegionOf(r) == region }
}

func disconnect(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func respond(status int, code, message string) http.HandlerFunc {
	return (&ec2fake.Error{Status: status, Code: code, Message: message}).ServeHTTP
}

// instanceID returns EC2's part of a provider ID.
func instanceID(id string) string { return id[strings.LastIndex(id, ".")+1:] }

func answer(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}
