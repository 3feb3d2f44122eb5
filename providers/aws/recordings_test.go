package aws_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/recordings"
)

func TestRecordings(t *testing.T) {
	t.Parallel()
	const shutDown = "Client.UserInitiatedShutdown: User initiated shutdown"
	recordings.Run(t, "aws", map[string]recordings.Row{
		"DescribeInstances-running": readsAs("i-0cbf71d8ed0854b1b", "2020-10-29T19:08:02Z", providers.Instance{
			State: providers.StateRunning, IP: "203.0.113.7", EgressIP: "203.0.113.7", MachineType: "t3.medium",
		}),
		"DescribeInstances-stopping": readsAs("i-067c1978d00cacbf4", "2022-07-31T09:09:25Z", providers.Instance{
			State: providers.StateStopped, Reason: shutDown, MachineType: "t2.micro",
		}),
		"DescribeInstances-stopped": readsAs("i-000ce83ee0c70e572", "2021-10-13T14:59:51Z", providers.Instance{
			State: providers.StateStopped, Reason: shutDown, MachineType: "m5a.xlarge",
		}),
		"DescribeInstances-shutting-down": readsAs("i-017cf4e2a33b853fe", "2016-10-29T20:45:59Z", providers.Instance{
			State: providers.StateTerminated, Deleting: true, Reason: shutDown, MachineType: "t2.nano",
		}),
		"DescribeInstances-terminated": func(t *testing.T, r *recordings.Recording) {
			_, err := replaying(t, "DescribeInstances", r).Get(t.Context(), region+"/a.i-06942813abca96f71")
			require.ErrorIs(t, err, providers.ErrNotFound)
			require.ErrorContains(t, err, "the instance is terminated: "+shutDown)
		},
		"RunInstances-200": func(t *testing.T, r *recordings.Recording) {
			_, err := replaying(t, "RunInstances", r).Create(t.Context(), newRequest())
			require.ErrorIs(t, err, providers.ErrTransient)
			require.ErrorContains(t, err, "i-0ccaa6c2846f5a6a2 was launched, but EC2 does not list it yet")
		},
		"TerminateInstances-200": func(t *testing.T, r *recordings.Recording) {
			f := replaying(t, "TerminateInstances", r)
			require.NoError(t, f.Delete(t.Context(), f.create(newRequest())))
		},
		"TerminateInstances-400": func(t *testing.T, r *recordings.Recording) {
			f := replaying(t, "TerminateInstances", r)
			err := f.Delete(t.Context(), f.create(newRequest()))
			require.ErrorIs(t, err, providers.ErrPermanent)
			require.ErrorContains(t, err, "Modify its 'disableApiStop' instance attribute")
		},
		"CreateSecurityGroup-200": func(t *testing.T, r *recordings.Recording) {
			_, err := replaying(t, "CreateSecurityGroup", r).Create(t.Context(), newRequest())
			require.ErrorIs(t, err, providers.ErrTransient, "the fake never shows the recorded group")
			require.ErrorContains(t, err, "sg-d29623a3")
		},
		"AuthorizeSecurityGroupIngress-200": opensTheGroup,
		"AuthorizeSecurityGroupIngress-400": opensTheGroup, // the rule exists already
		"DeleteSecurityGroup-200":           deletesTheGroup,
		"DeleteSecurityGroup-400":           deletesTheGroup, // the group is gone already
	})
}

func readsAs(instanceID, launched string, want providers.Instance) recordings.Row {
	return func(t *testing.T, r *recordings.Recording) {
		want.ID = region + "/a." + instanceID
		require.NoError(t, want.CreatedAt.UnmarshalText([]byte(launched)))
		found, err := replaying(t, "DescribeInstances", r).Get(t.Context(), want.ID)
		require.NoError(t, err)
		require.Equal(t, want, *found)
	}
}

func opensTheGroup(t *testing.T, r *recordings.Recording) {
	_, err := replaying(t, "AuthorizeSecurityGroupIngress", r).Create(t.Context(), newRequest())
	require.NoError(t, err)
}

func deletesTheGroup(t *testing.T, r *recordings.Recording) {
	f := replaying(t, "DeleteSecurityGroup", r)
	f.remove(f.create(newRequest()))
	require.NoError(t, f.DeleteUnusedGroups(t.Context(), region))
}

// replaying returns a fixture that answers an action with r. The recordings hold what boto3 had parsed, so
// they are turned back into EC2's XML for the SDK to decode.
func replaying(t *testing.T, action string, r *recordings.Recording) *fixture {
	t.Helper()
	format := "<" + action + "Response>%s</" + action + "Response>"
	if r.Status >= http.StatusBadRequest {
		format = "<Response><Errors>%s</Errors></Response>"
	}
	r.Body = fmt.Appendf(nil, format, toXML(t, r.Body))
	f := newFixture(t)
	f.intercept(calls(action), r.ServeHTTP)
	return f
}

// elementNames has the fields that the provider reads and whose names in XML differ by more than their
// case, which the SDK ignores.
var elementNames = map[string]string{
	"Reservations": "reservationSet", "Instances": "instancesSet", "State": "instanceState",
	"PublicIpAddress": "ipAddress", "NetworkInterfaces": "networkInterfaceSet", "Groups": "groupSet",
}

func toXML(t *testing.T, value json.RawMessage) string {
	t.Helper()
	var out strings.Builder
	switch value[0] {
	case '[':
		var items []json.RawMessage
		require.NoError(t, json.Unmarshal(value, &items))
		for _, item := range items {
			fmt.Fprintf(&out, "<item>%s</item>", toXML(t, item))
		}
	case '{':
		var fields map[string]json.RawMessage
		require.NoError(t, json.Unmarshal(value, &fields))
		if string(fields["__class__"]) == `"datetime"` {
			var d struct{ Year, Month, Day, Hour, Minute, Second int }
			require.NoError(t, json.Unmarshal(value, &d))
			return time.Date(d.Year, time.Month(d.Month), d.Day, d.Hour, d.Minute, d.Second, 0, time.UTC).Format(time.RFC3339)
		}
		for name, field := range fields {
			fmt.Fprintf(&out, "<%[1]s>%[2]s</%[1]s>", cmp.Or(elementNames[name], name), toXML(t, field))
		}
	case '"':
		var text string
		require.NoError(t, json.Unmarshal(value, &text))
		return html.EscapeString(text)
	default:
		return string(value)
	}
	return out.String()
}
