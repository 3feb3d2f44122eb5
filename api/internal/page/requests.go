package page

import (
	"io"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// maxRequests is how many requests a gateway keeps.
const maxRequests = 1000

// Requests is the page of the gateways' latest requests.
type Requests struct {
	Viewer  Viewer
	Now     time.Time
	Proxies KnownProxies
	List    v1.GatewayRequestList
	Query   url.Values // the parameters site, failed, limit and live, already validated and without empty values
	Limit   int        // that applied to List
	// Rejected is a filter with an invalid site. The form shows it, and Query then selects every request.
	Rejected Submission
}

type requestsView struct {
	Viewer
	Title, Token  string
	Started       Moment // of the gateway, whose restart empties the list
	Site          string // as in the form
	Failed        bool   // likewise
	Filtered      bool
	FilterError   string
	Rows          []requestRow // newest first
	Silent        []v1.Gateway
	Live          bool
	Address, Turn string // the URL of this page, and that with updates turned on or off
	More          string // the URL of the whole list, if this one may be incomplete
}

type requestRow struct {
	At                   Moment
	Token, Host, Gateway string
	Status               Badge
	Rule                 v1.Rule
	Error                string
	Attempts             []attempt
	Waited, Took         string
}

type attempt struct{ Exit, Proxy, ProxyPath, Error string }

// Write renders the page as HTML.
func (r Requests) Write(w io.Writer) error {
	typed := r.Query
	var mistake FormError
	if len(r.Rejected.Errors) > 0 {
		typed = r.Rejected.Values
		mistake = r.Rejected.Errors[0]
	}
	view := requestsView{
		Viewer: r.Viewer, Title: "Requests", Token: r.List.Token, Silent: silentGateways(r.List.Gateways),
		Site: typed.Get("site"), Failed: typed.Get("failed") == "true", Live: r.Query.Get("live") != "off",
		Address: requestsURL(r.Query), FilterError: filterError(mistake), Started: momentOf(r.Now, r.List.Since),
		Filtered: r.Query.Has("site") || r.Query.Get("failed") == "true",
	}
	turned := url.Values{}
	maps.Copy(turned, r.Query)
	if view.Live {
		turned.Set("live", "off")
	} else {
		turned.Del("live")
	}
	view.Turn = requestsURL(turned)
	if len(r.List.Items) >= r.Limit && r.Limit < maxRequests {
		// The whole list is too long to send every five seconds.
		whole := url.Values{}
		maps.Copy(whole, r.Query)
		whole.Set("limit", strconv.Itoa(maxRequests))
		whole.Set("live", "off")
		view.More = requestsURL(whole)
	}
	for _, request := range slices.Backward(r.List.Items) {
		view.Rows = append(view.Rows, requestRowOf(request, r.Proxies))
	}
	return write(w, "requests", view)
}

func requestsURL(query url.Values) string {
	return (&url.URL{Path: "/requests", RawQuery: query.Encode()}).String()
}

func requestRowOf(r v1.GatewayRequest, proxies KnownProxies) requestRow {
	row := requestRow{
		At:    Moment{At: r.At.UTC().Format(time.RFC3339), Text: r.At.UTC().Format(time.TimeOnly)},
		Token: r.Token, Host: r.Host, Gateway: r.Gateway, Status: statusBadge(r), Error: r.Error,
		Rule: r.Rule, Took: traffictext.Latency(r.Seconds),
	}
	if r.WaitSeconds >= time.Millisecond.Seconds() {
		row.Waited = traffictext.Latency(r.WaitSeconds)
	}
	for _, a := range r.Attempts {
		row.Attempts = append(row.Attempts, attempt{a.Exit, a.Proxy, proxies.pathOf(a.Proxy), a.Error})
	}
	return row
}

func statusBadge(r v1.GatewayRequest) Badge {
	b := Badge{strconv.Itoa(r.Status), Good}
	switch {
	case r.Status == 0:
		b = Badge{"client left", Off}
	case r.Tunnel && !r.Failed:
		b.Text = "tunnel" // the site's own statuses are inside it
	case r.Status >= 400:
		b.Tone = Warn
	}
	if r.Failed && r.Rule == "" {
		b.Tone = Bad
	}
	return b
}
