//go:build integration

package aws_test

import (
	"net/http"
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
)

const (
	envRegion = "EGRESSFLEET_AWS_REGION"
	envSource = "EGRESSFLEET_AWS_SOURCE_RANGE" // this machine's public address as a CIDR
)

// TestRealAccount launches a billed instance with the credentials of the standard chain.
func TestRealAccount(t *testing.T) {
	region := os.Getenv(envRegion)
	if region == "" {
		t.Skipf("%s is not set; see docs/internals/real-accounts.md", envRegion)
	}
	require.NotEmpty(t, os.Getenv(envSource), "%s is not set; see docs/internals/real-accounts.md", envSource)
	t.Setenv("AWS_EC2_METADATA_DISABLED", userMetadataSetting) // the role of an EC2 instance needs it
	chain, err := config.LoadDefaultConfig(t.Context(), config.WithRegion(region))
	require.NoError(t, err)
	const poll = 5 * time.Second
	lifecycle{
		config: aws.Config{Regions: []string{region}, SourceRanges: []string{os.Getenv(envSource)}},
		client: ec2.Options{Region: region, Credentials: chain.Credentials},
		poll:   poll,
		inspect: func(req providers.CreateRequest, found providers.Instance) {
			proxy := &url.URL{
				Scheme: "http", User: url.UserPassword(req.Login.User, req.Login.Password), Host: found.IP + ":3128",
			}
			client := &http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(proxy)}, Timeout: poll}
			require.Eventually(t, func() bool {
				response, err := client.Get("https://checkip.amazonaws.com")
				return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
			}, lifecycleTimeout, poll, "check that %s contains this machine's address", envSource)
		},
	}.run(t)
}

// userMetadataSetting is read before TestMain switches the lookup off.
var userMetadataSetting = os.Getenv("AWS_EC2_METADATA_DISABLED")
