package aws_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
)

func allow(port string, ranges ...string) (rules []ec2fake.Rule) {
	for _, cidr := range ranges {
		rules = append(rules, ec2fake.Rule{Protocol: "tcp", FromPort: port, ToPort: port, CIDR: cidr})
	}
	return rules
}

func sourceRanges(ranges ...string) func(*aws.Config) {
	return func(c *aws.Config) { c.SourceRanges = ranges }
}

func TestFirewall_OpensOnlyTheInstancesPort(t *testing.T) {
	t.Parallel()
	f, other := newFixture(t), newRequest()
	other.Port = 8080
	f.create(newRequest())
	f.create(other)
	instances := f.cloud.Instances()
	require.Equal(t, allow("3128", sourceRange), instances[0].Ingress)
	require.Equal(t, allow("8080", sourceRange), instances[1].Ingress)
}

func TestFirewall_ListingAppliesTheRangesAndRemovesOtherRules(t *testing.T) {
	t.Parallel()
	f := newFixture(t, sourceRanges(sourceRange, "192.0.2.0/24"))
	f.create(newRequest())
	f.cloud.AddRule(allow("22", sourceRange)[0])
	f.cloud.AddRule(ec2fake.Rule{Protocol: "-1", CIDR: "0.0.0.0/0"})
	f = f.reopen(installation, sourceRanges(sourceRange, "10.0.0.0/8", "10.0.0.0/8"))
	f.list()
	require.ElementsMatch(t, allow("3128", sourceRange, "10.0.0.0/8"), f.only().Ingress)

	before := f.cloud.Calls()
	f.list()
	for _, action := range []string{"AuthorizeSecurityGroupIngress", "RevokeSecurityGroupIngress", "DeleteSecurityGroup"} {
		require.Equal(t, before[action], f.cloud.Calls()[action], "%s at rest", action)
	}
}

func TestFirewall_ClosesAndWarnsWhenItCannotOpen(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.create(newRequest())
	f.intercept(calls("AuthorizeSecurityGroupIngress"), respond(403, "UnauthorizedOperation", "denied"))
	var log bytes.Buffer
	ctx := providers.WithLogger(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
	all, err := f.reopen(installation, sourceRanges("10.0.0.0/8")).ListByTag(ctx)
	require.NoError(t, err)
	require.Len(t, all, 1)
	require.Empty(t, f.only().Ingress)
	require.Contains(t, log.String(), "UnauthorizedOperation")
}

func TestFirewall_IsDeletedAfterItsLastInstance(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, second := f.create(newRequest()), f.create(newRequest())
	f.remove(first)
	f.list()
	require.NotEmpty(t, f.only().Ingress)
	f.remove(second)
	f.reopen("elsewhere").list()
	require.Len(t, f.cloud.Resources(), 1, "another installation must leave the group alone")
	f.list()
	require.Empty(t, f.cloud.Resources())
}

func TestFirewall_CreateSurvivesDeletionByAnotherWorker(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	other := f.reopen(installation)
	var once sync.Once
	f.intercept(calls("RunInstances"), func(w http.ResponseWriter, r *http.Request) {
		once.Do(func() {
			_, err := other.ListByTag(t.Context())
			assert.NoError(t, err)
			assert.Empty(t, f.cloud.Resources())
		})
		f.cloud.Faults.Next.ServeHTTP(w, r)
	})
	f.create(newRequest())
	require.Equal(t, allow("3128", sourceRange), f.only().Ingress)
}

func TestFirewall_NeverAdoptsAForeignGroup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cloud.AddGroup("egressfleet/test/ec2/3128")
	_, err := f.Create(t.Context(), newRequest())
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "lacks this provider's tags")
	f.list()
	require.Len(t, f.cloud.Resources(), 1)
}

func TestFirewall_AttachesConfiguredGroups(t *testing.T) {
	t.Parallel()
	groups := func(id string) func(*aws.Config) {
		return func(c *aws.Config) { c.SecurityGroups = map[string][]string{region: {id}} }
	}
	own := ec2fake.DefaultGroup(region)
	f := newFixture(t, groups(own))
	f.create(newRequest())
	require.Equal(t, own, f.only().Request.Get("NetworkInterface.1.SecurityGroupId.2"))

	_, err := f.reopen(installation, groups("sg-12345678")).Create(t.Context(), newRequest())
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "sg-12345678")

	manual := newFixture(t, groups(own), sourceRanges(), func(c *aws.Config) { c.Firewall = "manual" })
	manual.create(newRequest())
	manual.list()
	require.Equal(t, own, manual.only().Request.Get("NetworkInterface.1.SecurityGroupId.1"))
	require.NotContains(t, manual.cloud.Calls(), "DescribeSecurityGroups")
}
