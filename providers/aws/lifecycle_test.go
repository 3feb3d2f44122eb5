package aws_test

import (
	"context"
	"crypto/rand"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
)

// lifecycle takes one instance from creation to deletion, in a real account, moto or the fake.
type lifecycle struct {
	config aws.Config
	// client reads the account without the provider.
	client ec2.Options
	poll   time.Duration
	// inspect examines the running instance.
	inspect func(req providers.CreateRequest, found providers.Instance)
}

const lifecycleTimeout = 10 * time.Minute

func dummyClient(endpoint string) ec2.Options {
	return ec2.Options{
		Region: region, BaseEndpoint: &endpoint,
		Credentials: sdk.CredentialsProviderFunc(func(context.Context) (sdk.Credentials, error) {
			return sdk.Credentials{AccessKeyID: ec2fake.AccessKey, SecretAccessKey: ec2fake.SecretKey}, nil
		}),
	}
}

func (l lifecycle) run(t *testing.T) {
	req := newRequest()
	req.Installation = "it-" + strings.ToLower(rand.Text()[:8])
	req.SpecMark = `{"padding":"` + strings.Repeat("x", 320) + `"}`
	req.Labels = map[string]string{"app.kubernetes.io/name": "crawler"}
	req.Login = providers.Login{User: "test", Password: rand.Text()}
	req.CloudInit = []byte(samples.CloudInit(url.UserPassword(req.Login.User, req.Login.Password).String()))
	p, err := aws.New(t.Context(), providerName, req.Installation, l.config)
	require.NoError(t, err)
	defer func() { require.NoError(t, p.Close()) }()
	for _, status := range p.Check(t.Context()) {
		require.True(t, status.Ready, "%s: %s: %s", status.Target, status.Reason, status.Message)
	}
	defer l.deleteAll(t, p, req.Installation)

	id, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	again, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	require.Equal(t, id, again)
	var found *providers.Instance
	require.Eventually(t, func() bool {
		found, err = p.Get(t.Context(), id)
		return err == nil && found.State == providers.StateRunning || providers.IsCreateFailed(err)
	}, lifecycleTimeout, l.poll)
	require.NoError(t, err)
	require.Equal(t, []string{req.UID, req.Owner, req.SpecMark}, []string{found.UID, found.Owner, found.SpecMark})
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		all, err := p.ListByTag(t.Context())
		require.NoError(c, err)
		require.Equal(c, []providers.Instance{*found}, all)
	}, lifecycleTimeout, l.poll)
	l.inspect(req, *found)

	require.NoError(t, p.Delete(t.Context(), id))
	require.Eventually(t, func() bool {
		_, err := p.Get(t.Context(), id)
		return errors.Is(err, providers.ErrNotFound)
	}, lifecycleTimeout, l.poll)
	require.NoError(t, p.Delete(t.Context(), id))
}

// deleteAll deletes what the provider lists until the account has nothing of the installation.
func (l lifecycle) deleteAll(t *testing.T, p *aws.Provider, installation string) {
	ctx, client := t.Context(), ec2.New(l.client)
	marked := []types.Filter{{Name: new("tag:" + providers.MarkInstallation), Values: []string{installation}}}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		all, err := p.ListByTag(ctx)
		require.NoError(c, err)
		for _, i := range all {
			require.NoError(c, p.Delete(ctx, i.ID))
		}
		require.Empty(c, all)
		volumes, err := client.DescribeVolumes(ctx, &ec2.DescribeVolumesInput{Filters: marked})
		require.NoError(c, err)
		require.Empty(c, volumes.Volumes)
		groups, err := client.DescribeSecurityGroups(ctx, &ec2.DescribeSecurityGroupsInput{Filters: marked})
		require.NoError(c, err)
		require.Empty(c, groups.SecurityGroups)
	}, lifecycleTimeout, l.poll, "resources of the installation %s remain", installation)
}

func TestLifecycle_LeavesNothingInTheFake(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	inspect := func(req providers.CreateRequest, _ providers.Instance) {
		require.Equal(t, req.CloudInit, f.only().UserData)
	}
	lifecycle{f.config, dummyClient(f.cloud.URL), time.Millisecond, inspect}.run(t)
	require.Empty(t, f.cloud.Resources())
}
