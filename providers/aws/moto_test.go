//go:build tools

package aws_test

import (
	"encoding/base64"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
)

// startMoto returns the URL of a moto_server on loopback.
func startMoto(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	address := listener.Addr().(*net.TCPAddr)
	require.NoError(t, listener.Close())
	server := exec.CommandContext(t.Context(), "moto_server", "-H", "127.0.0.1", "-p", strconv.Itoa(address.Port))
	require.NoError(t, server.Start(), ".ci/full moto installs moto_server")
	t.Cleanup(func() { _ = server.Wait() })
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", address.String())
		return err == nil && conn.Close() == nil
	}, 2*time.Minute, 100*time.Millisecond, "moto_server does not listen")
	return "http://" + address.String()
}

// moto ignores client tokens and quotas, so this checks what EC2 receives, and the fake checks the
// rest.
func TestMoto_Lifecycle(t *testing.T) {
	endpoint := startMoto(t)
	credentials := filepath.Join(t.TempDir(), "credentials")
	require.NoError(t, os.WriteFile(credentials, ec2fake.Credentials("default", ec2fake.AccessKey), 0o600))
	for name, spot := range map[string]bool{"on-demand": false, "spot": true} {
		t.Run(name, func(t *testing.T) {
			m := motoAccount{t, aws.Config{
				Regions: []string{region}, SourceRanges: []string{sourceRange}, Spot: spot, DiskSizeGb: 20,
				Image: "amazon/al2023-ami-*", Endpoint: endpoint, CredentialsFile: credentials, CallTimeout: "2m",
			}}
			lifecycle{m.config, dummyClient(endpoint), 100 * time.Millisecond, m.inspect}.run(t)
		})
	}
}

type motoAccount struct {
	t      *testing.T
	config aws.Config
}

func (m motoAccount) inspect(req providers.CreateRequest, found providers.Instance) {
	t, ctx, client := m.t, m.t.Context(), ec2.New(dummyClient(m.config.Endpoint))
	described, err := client.DescribeInstances(ctx, &ec2.DescribeInstancesInput{
		InstanceIds: []string{instanceID(found.ID)},
	})
	require.NoError(t, err)
	i := described.Reservations[0].Instances[0]
	require.Equal(t, found.IP, *i.PublicIpAddress)
	require.Equal(t, types.InstanceTypeT3Micro, i.InstanceType)
	require.Equal(t, types.HttpTokensStateRequired, i.MetadataOptions.HttpTokens)
	require.Equal(t, m.config.Spot, i.InstanceLifecycle == types.InstanceLifecycleTypeSpot)
	tags := []types.Tag{
		{Key: new(providers.MarkUID), Value: &req.UID},
		{Key: new("Name"), Value: &req.Name},
		{Key: new("app.kubernetes.io/name"), Value: new("crawler")},
	}
	require.Subset(t, i.Tags, tags)

	attribute, err := client.DescribeInstanceAttribute(ctx, &ec2.DescribeInstanceAttributeInput{
		InstanceId: i.InstanceId, Attribute: types.InstanceAttributeNameUserData,
	})
	require.NoError(t, err)
	require.Equal(t, base64.StdEncoding.EncodeToString(req.CloudInit), *attribute.UserData.Value)

	require.Len(t, i.BlockDeviceMappings, 1)
	root := i.BlockDeviceMappings[0].Ebs
	require.True(t, *root.DeleteOnTermination)
	volumes, err := client.DescribeVolumes(ctx, &ec2.DescribeVolumesInput{VolumeIds: []string{*root.VolumeId}})
	require.NoError(t, err)
	require.Subset(t, volumes.Volumes[0].Tags, tags)
	require.Equal(t, m.config.DiskSizeGb, *volumes.Volumes[0].Size)

	groups := i.NetworkInterfaces[0].Groups
	require.Len(t, groups, 1)
	m.inspectGroup(req, *groups[0].GroupId)
}

// inspectGroup checks the rules, and that a listing replaces them once they are out of date.
func (m motoAccount) inspectGroup(req providers.CreateRequest, id string) {
	t, ctx, client := m.t, m.t.Context(), ec2.New(dummyClient(m.config.Endpoint))
	requireOnly := func(cidr string) {
		groups, err := client.DescribeSecurityGroups(ctx, &ec2.DescribeSecurityGroupsInput{GroupIds: []string{id}})
		require.NoError(t, err)
		require.Len(t, groups.SecurityGroups[0].IpPermissions, 1)
		rule := groups.SecurityGroups[0].IpPermissions[0]
		require.Equal(t, "tcp", *rule.IpProtocol)
		require.Equal(t, []int32{3128, 3128}, []int32{*rule.FromPort, *rule.ToPort})
		require.Len(t, rule.IpRanges, 1)
		require.Equal(t, cidr, *rule.IpRanges[0].CidrIp)
		require.Empty(t, rule.Ipv6Ranges)
	}
	requireOnly(sourceRange)

	_, err := client.AuthorizeSecurityGroupIngress(ctx, &ec2.AuthorizeSecurityGroupIngressInput{
		GroupId:       &id,
		IpPermissions: []types.IpPermission{{IpProtocol: new("-1"), Ipv6Ranges: []types.Ipv6Range{{CidrIpv6: new("::/0")}}}},
	})
	require.NoError(t, err)
	m.config.SourceRanges = []string{"192.0.2.0/24"}
	p, err := aws.New(ctx, providerName, req.Installation, m.config)
	require.NoError(t, err)
	defer func() { require.NoError(t, p.Close()) }()
	_, err = p.ListByTag(ctx)
	require.NoError(t, err)
	requireOnly("192.0.2.0/24")
}
