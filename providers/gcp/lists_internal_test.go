package gcp

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/egressfleet/egressfleet/providers"
)

func TestListEntry_DropsUserData(t *testing.T) {
	t.Parallel()
	item := func(key, value string) *computepb.Items { return &computepb.Items{Key: &key, Value: &value} }
	for _, status := range []string{"RUNNING", "TERMINATED", "STAGING"} {
		instance := &computepb.Instance{
			Name: proto.String("ef-1"), Status: &status, StatusMessage: proto.String("no more"),
			CreationTimestamp: proto.String("2026-01-05T06:00:00.000-08:00"),
			Labels: map[string]string{
				providers.MarkManaged: providers.MarkManagedYes, providers.MarkInstallation: "here", providers.MarkUID: "uid",
				markProvider: "gcp",
			},
			Metadata: &computepb.Metadata{Items: []*computepb.Items{
				item(providers.MarkOwner, "crawl/a"), item(keyUserData, strings.Repeat("x", 1<<18)),
				item(providers.MarkSpec, "{}"), item(markPort, "3128"),
			}},
			NetworkInterfaces: []*computepb.NetworkInterface{{
				NetworkIP:     proto.String("10.0.0.1"),
				AccessConfigs: []*computepb.AccessConfig{{NatIP: proto.String("198.51.100.7")}},
			}},
			Scheduling: &computepb.Scheduling{ProvisioningModel: proto.String("SPOT")},
			Disks:      []*computepb.AttachedDisk{{DeviceName: proto.String("boot")}},
		}
		ref := instanceRef{"us-central1-a", "ef-1"}
		for _, addressing := range []string{addressingExternal, addressingInternal} {
			p := &Provider{installation: "here", name: "gcp", settings: settings{Config: Config{Addressing: addressing}}}
			page := convertScope("zones/us-central1-a", nil,
				[]*computepb.Instance{instance, {Name: proto.String("x")}}, p.toEntry)
			require.Len(t, page.items, 1, "the unmarked instance must be skipped")
			got := page.items[0]
			require.Equal(t, toInstance(ref, instance, addressing), got.Instance)
			require.Equal(t, listEntry{Instance: got.Instance, owned: true, needsRule: true, port: "3128"}, got)
			require.NotContains(t, fmt.Sprintf("%+v", got), "xxxxxxxx", "user-data")
		}
	}
}

func TestListEntry_SkipsEmptyInstance(t *testing.T) {
	t.Parallel()
	_, got := (&Provider{installation: "here", name: "gcp"}).toEntry(instanceRef{}, &computepb.Instance{})
	require.False(t, got)
}

// Google refuses a listing that selects an unknown field, and a new version of the API may remove one.
func TestAggregatedParams_SelectOnlyFieldsThatTheClientKnows(t *testing.T) {
	t.Parallel()
	tokenRE := regexp.MustCompile(`\w+|[(),]`)
	for scopeFields, list := range map[string]proto.Message{
		instanceFields: &computepb.InstanceAggregatedList{}, diskFields: &computepb.DiskAggregatedList{},
	} {
		current := list.ProtoReflect().Descriptor()
		parents := []protoreflect.MessageDescriptor{current}
		for _, token := range tokenRE.FindAllString(aggregatedParams(scopeFields).Get("fields"), -1) {
			switch token {
			case "(":
				parents = append(parents, current)
			case ")":
				parents = parents[:len(parents)-1]
			case ",":
				current = parents[len(parents)-1]
			default:
				field := current.Fields().ByJSONName(token)
				require.NotNil(t, field, "%s has no field %s", current.Name(), token)
				if field.IsMap() {
					field = field.MapValue()
				}
				current = field.Message()
			}
		}
	}
}
