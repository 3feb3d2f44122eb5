package status_test

import (
	"testing"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestOf_Signing(t *testing.T) {
	t.Parallel()
	with := func(s v1.Signing) func(*status.Input) {
		return func(in *status.Input) {
			in.Statistics.Limits.SignedAs = "https://bot.example"
			in.Statistics.Signing = s
		}
	}
	run(t, map[string]scenario{
		"all is signed": {with(v1.Signing{}), nil},
		"the directory expires": {
			with(v1.Signing{DirectoryError: "expires soon; publish it"}),
			[]string{`^warning KeyDirectory: .*directory of https://bot.example expires soon\..*To fix it, publish it\.`},
		},
		"a wrong directory comes before the refusals": {
			func(in *status.Input) {
				with(v1.Signing{DirectoryError: "answers 404; publish it", Unverifiable: true})(in)
				addSite(in, failing("a.example", "denied", 9, 9)).Signed = true
			},
			[]string{`^critical KeyDirectory: `, `^critical SiteFailing: .*meant for the crawler.*register them`},
		},
		"a site that hangs up": {
			func(in *status.Input) { addSite(in, failing("a.example", "siteError", 9, 9)).Signed = true },
			[]string{`^critical SiteFailing: .*by hanging up.*register them`},
		},
		"without a tokens file": {
			with(v1.Signing{Unsigned: []v1.UnsignedTraffic{{Host: "a.example", Token: "anybody", Reason: v1.UnsignedTunnel}}}),
			[]string{`^warning UnsignedTraffic: .*Clients open tunnels`},
		},
		"one problem for each reason": {
			with(v1.Signing{Unsigned: []v1.UnsignedTraffic{
				{Host: "c.example", Token: "ann", Reason: v1.UnsignedPlainHTTP},
				{Host: "b.example", Token: "bob", Reason: v1.UnsignedToken},
				{Host: "b.example", Token: "ann", Reason: v1.UnsignedTunnel},
				{Host: "a.example", Token: "ann", Reason: v1.UnsignedTunnel},
			}}),
			[]string{
				`^warning UnsignedTraffic: Requests to a.example, b.example go unsigned.*the token ann open.*tls-intercept`,
				`^warning UnsignedTraffic: Requests to b.example go unsigned.*the token bob lacks the scope sign`,
				`^warning UnsignedTraffic: Requests to c.example go unsigned.*plain HTTP`,
			},
		},
	})
}
