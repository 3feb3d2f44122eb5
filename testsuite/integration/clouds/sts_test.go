//go:build tools

package clouds

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
)

const roleProfile = `[default]
role_arn = arn:aws:iam::123456789012:role/proxies
source_profile = user
[profile user]
aws_access_key_id = user
aws_secret_access_key = key
`

// stsFake answers AssumeRole. Its credentials expire at once, so that each call to EC2 meets an outage.
type stsFake struct {
	isDown   atomic.Bool
	failures atomic.Int32
}

func (s *stsFake) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if s.isDown.Load() {
		s.failures.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = fmt.Fprint(w, "<ErrorResponse><Error><Code>ServiceUnavailable</Code></Error></ErrorResponse>")
		return
	}
	_, _ = fmt.Fprintf(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials>
		<AccessKeyId>%s</AccessKeyId><SecretAccessKey>%s</SecretAccessKey><SessionToken>token</SessionToken>
		<Expiration>%s</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>`,
		ec2fake.AccessKey, ec2fake.SecretKey, time.Now().UTC().Format(time.RFC3339))
}

// failDuring calls start in an outage, which lasts for more than the three attempts that the SDK may make by itself.
func (s *stsFake) failDuring(t *testing.T, start func()) {
	t.Helper()
	s.failures.Store(0)
	s.isDown.Store(true)
	start()
	fleettest.Eventually(t, func() bool { return s.failures.Load() > 3 }, "STS is not asked again")
	s.isDown.Store(false)
}

func TestRole_RotationAndDownOutlastAnOutageOfSTS(t *testing.T) {
	t.Parallel()
	sts := new(stsFake)
	server := httptest.NewServer(sts)
	t.Cleanup(server.Close)
	account := guest.EC2(t, ec2fake.Options{})

	f := newFolderFixture(t, "aws")
	f.Setenv("AWS_ENDPOINT_URL_STS", server.URL)
	f.Setenv("AWS_CONFIG_FILE", f.Write("aws-config", roleProfile))
	f.Setenv("AWS_SHARED_CREDENTIALS_FILE", f.Write("aws-credentials", ""))
	f.Edit("providers.yaml", "regions: [CHANGE-ME]",
		"endpoint: "+account.URL+"\n      profile: default\n      regions: ["+ec2fake.Region+"]")
	f.Edit("pool.yaml", "port: 3128", "port: 3128\n      drainTimeout: 5s") // the default would add two minutes
	up := f.StartFleet("up")
	first := f.waitServing(nil)

	stopRequests := f.sendRequests()
	sts.failDuring(t, func() { f.Run("egressfleet", "rotate", "default", "--wait=false") })
	f.waitServing(first)
	stopRequests()

	var down *fleettest.Process
	sts.failDuring(t, func() { down = fleettest.Start(t, f.Command("egressfleet", "down")) })
	require.NoError(t, down.Wait())
	require.NoError(t, up.Wait())
	require.Empty(t, account.Resources())
}
