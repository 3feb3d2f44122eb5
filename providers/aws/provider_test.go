package aws_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
)

func TestNew_RejectsInvalidSettings(t *testing.T) {
	t.Parallel()
	for block, want := range map[string]string{
		`{"regions": []}`:                            "regions: is empty",
		`{"regions": ["us-east-1a"]}`:                `regions[0]: "us-east-1a" is not a region`,
		`{"regions": ["us-east-1", "us-east-1"]}`:    "regions[1]",
		`{"subnets": {"eu-west-1": []}}`:             `subnets: "eu-west-1" is not in regions`,
		`{"subnets": {"us-east-1": ["public"]}}`:     `subnets.us-east-1[0]: "public"`,
		`{"securityGroups": {"us-east-1": ["ssh"]}}`: `securityGroups.us-east-1[0]: "ssh"`,
		`{"machineType": "e2-small"}`:                `machineType: "e2-small"`,
		`{"image": "ubuntu-*"}`:                      `image: "ubuntu-*"`,
		`{"diskSizeGb": -1}`:                         "diskSizeGb: -1",
		`{"labels": {"aws:x": ""}}`:                  `labels: "aws:x"`,
		`{"labels": {"proxy-operator-uid": ""}}`:     `labels: "proxy-operator-uid"`,
		`{"firewall": "off"}`:                        `firewall: "off"`,
		`{"firewall": "manual"}`:                     "sourceRanges: has no effect",
		`{"firewall": "manual", "sourceRanges": []}`: "securityGroups.us-east-1: is empty",
		`{"sourceRanges": []}`:                       "sourceRanges: is empty",
		`{"sourceRanges": ["10.0.0.1/8"]}`:           `sourceRanges[0]: "10.0.0.1/8"`,
		`{"sourceRanges": ["2001:db8::/32"]}`:        `sourceRanges[0]: "2001:db8::/32" is IPv6`,
		`{"sourceRanges": ["auto", "::/0"]}`:         `sourceRanges[1]: "::/0" is IPv6`,
		`{"callTimeout": "0s"}`:                      "callTimeout",
		`{"endpoint": "http://ec2.example"}`:         "use https",
	} {
		cfg := aws.Config{Regions: []string{region}, SourceRanges: []string{sourceRange}}
		require.NoError(t, json.Unmarshal([]byte(block), &cfg))
		_, err := aws.New(t.Context(), providerName, installation, cfg)
		require.ErrorContains(t, err, want, block)
	}
}

func TestDefaultMachineType_IsTheSettingOrT3Micro(t *testing.T) {
	t.Parallel()
	require.Equal(t, "t3.micro", newFixture(t).DefaultMachineType())
	require.Equal(t, "t4g.micro", newFixture(t, func(c *aws.Config) { c.MachineType = "t4g.micro" }).DefaultMachineType())
}

func TestNew_SendsNoRequest(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(c *aws.Config) { c.Regions = []string{"us-gov-west-1", "eusc-de-east-1", "cn-north-1"} })
	require.Empty(t, f.cloud.Calls())
}

func TestCheck_ReportsEachRegionAndCreatesNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, twoRegions)
	for _, c := range []struct {
		action  string
		handler http.HandlerFunc
		want    string
	}{
		{"RunInstances", respond(503, "RequestLimitExceeded", ""), providers.ReasonReachable},
		{"RunInstances", respond(403, "UnauthorizedOperation", ""), providers.ReasonForbidden},
		{"RunInstances", respond(400, "Unsupported", ""), "Misconfigured"},
		{"DescribeInstances", respond(401, "AuthFailure", ""), providers.ReasonUnauthorized},
		{"DescribeInstances", respond(500, "InternalError", ""), providers.ReasonAPIError},
		{"DescribeInstances", disconnect, providers.ReasonUnreachable},
	} {
		match := func(r *http.Request) bool { return calls(c.action)(r) && inRegion(otherRegion)(r) }
		restore := f.intercept(match, c.handler)
		statuses := f.Check(t.Context())
		restore()
		require.True(t, statuses[0].Ready, statuses[0].Message)
		require.Contains(t, statuses[0].Details["imageName"], "ubuntu-noble")
		require.Equal(t, otherRegion, statuses[1].Target)
		require.Equal(t, c.want, statuses[1].Reason, statuses[1].Message)
	}
	require.Empty(t, f.cloud.Resources())
}

func TestCheck_NamesTheFixWhenThereIsNoDefaultVPC(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.intercept(calls("DescribeSubnets"),
		answer(http.StatusOK, "<DescribeSubnetsResponse><subnetSet/></DescribeSubnetsResponse>"))
	status := f.Check(t.Context())[0]
	require.Equal(t, "Misconfigured", status.Reason)
	require.Contains(t, status.Message, "subnets.us-east-1: is empty and the region has no default VPC")
}

func TestPolicy_AllowsExactlyTheActionsInUse(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t), newRequest()
	f.cloud.AddVolume(tagsOf(req), time.Hour)
	f.Diagnose(t.Context(), providers.Plan{Port: req.Port})
	id := f.create(req)
	f.reopen(installation, sourceRanges("10.0.0.0/8")).list()
	f.remove(id)
	f.list()
	used := f.cloud.Calls()
	require.Len(t, used, aws.ActionCount(), "the test must call every action of the provider")
	used["CreateTags"] = 1 // EC2 checks it when a request has tags

	content, err := os.ReadFile("../../docs/samples/aws/policy.json")
	require.NoError(t, err)
	var policy struct{ Statement []struct{ Action []string } }
	require.NoError(t, json.Unmarshal(content, &policy))
	allowed := map[string]bool{}
	for _, statement := range policy.Statement {
		for _, action := range statement.Action {
			_, name, _ := strings.Cut(action, ":")
			allowed[name] = true
		}
	}
	require.Equal(t, slices.Sorted(maps.Keys(used)), slices.Sorted(maps.Keys(allowed)))
}

func TestBinary_OmitsUnusedActions(t *testing.T) {
	t.Parallel()
	// The worker looks up methods by name, which makes the linker keep those of any reachable type.
	require.False(t, reflect.ValueOf(newFixture(t).Provider).MethodByName(t.Name()).IsValid())
	path, err := os.Executable()
	require.NoError(t, err)
	binary, err := os.ReadFile(path)
	require.NoError(t, err)
	linked := func(action string) bool {
		return bytes.Contains(binary, slices.Concat([]byte("ec2.(*Client)."), []byte(action)))
	}
	require.True(t, linked("RunInstances"))
	require.False(t, linked("CreateVpnGateway"), "*ec2.Client is reachable from an interface; see ec2API")
}
