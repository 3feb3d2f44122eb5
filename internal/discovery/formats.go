package discovery

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Supported formats.
const (
	JSON       Format = "json"       // the v1.Discovery document
	Text       Format = "txt"        // one proxy URL per line
	Prometheus Format = "prometheus" // HTTP service discovery
	PAC        Format = "pac"        // a proxy auto-configuration script
	CSV        Format = "csv"        // with a header
	Env        Format = "env"        // HTTPS_PROXY and related variables, for the first proxy
)

var renderers = map[Format]renderer{
	JSON:       {"application/json", renderJSON},
	Text:       {"text/plain; charset=utf-8", hashWholeBody(renderText)},
	Prometheus: {"application/json", hashWholeBody(renderPrometheus)},
	PAC:        {"application/x-ns-proxy-autoconfig", hashWholeBody(renderPAC)},
	CSV:        {"text/csv; charset=utf-8; header=present", hashWholeBody(renderCSV)},
	Env:        {"text/plain; charset=utf-8", hashWholeBody(renderEnv)},
}

// renderJSON encodes the proxies once, which is the expensive part, and wraps them twice.
func renderJSON(list v1.Discovery) (body, etagInput []byte, err error) {
	if list.Proxies == nil {
		list.Proxies = []v1.Endpoint{} // encode as [], not null
	}
	proxies, err := json.Marshal(list.Proxies)
	if err != nil {
		return nil, nil, err
	}
	list.Version = v1.DiscoveryVersion
	list.GeneratedAt = list.GeneratedAt.UTC()
	list.Proxies = []v1.Endpoint{}
	if body, err = wrapProxies(proxies, list); err != nil {
		return nil, nil, err
	}
	list.GeneratedAt = time.Time{}
	list.AgeSeconds = 0
	etagInput, err = wrapProxies(proxies, list)
	return body, etagInput, err
}

// wrapProxies encodes an empty list and splices the proxies into its last field.
func wrapProxies(proxies []byte, list v1.Discovery) ([]byte, error) {
	head, err := json.Marshal(list)
	if err != nil {
		return nil, err
	}
	const emptyTail, end = "[]}", "}\n"
	head, empty := bytes.CutSuffix(head, []byte(emptyTail))
	if !empty {
		return nil, fmt.Errorf("the proxies are not the last field: %s", head)
	}
	return slices.Concat(head, proxies, []byte(end)), nil
}

func renderText(list v1.Discovery) ([]byte, error) {
	var out bytes.Buffer
	for _, endpoint := range withPlainAddress(list.Proxies) {
		out.WriteString(endpoint.URL + "\n")
	}
	return out.Bytes(), nil
}

// targetGroup is an item of a Prometheus HTTP service discovery response.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

var notInLabelName = regexp.MustCompile(`[^a-zA-Z0-9_]`)

// renderPrometheus emits __meta labels for relabelling. An empty list must be [], or Prometheus
// keeps its previous targets.
func renderPrometheus(list v1.Discovery) ([]byte, error) {
	groups := make([]targetGroup, 0, len(list.Proxies))
	for _, e := range list.Proxies {
		const meta = "__meta_egressfleet_"
		labels := map[string]string{
			meta + "namespace": e.Namespace, meta + "name": e.Name, meta + "uid": e.UID, meta + "provider": e.Provider,
			meta + "region": e.Region, meta + "zone": e.Zone, meta + "egress_ip": e.EgressIP, meta + "url": e.URL,
			meta + "healthy": strconv.FormatBool(e.Healthy),
		}
		if e.Pool != "" {
			labels[meta+"pool"] = e.Pool
		}
		for key, value := range e.Labels {
			labels[meta+"label_"+notInLabelName.ReplaceAllString(key, "_")] = value
		}
		groups = append(groups, targetGroup{[]string{address(e)}, labels})
	}
	raw, err := json.Marshal(groups)
	return append(raw, '\n'), err
}

// discardAddress makes requests fail when there is no proxy. DIRECT or an unset variable would
// reveal the client's address.
const discardAddress = "127.0.0.1:9"

// renderPAC hashes each host to a proxy and adds up to four fallbacks. Only loopback hosts
// bypass the proxies.
func renderPAC(list v1.Discovery) ([]byte, error) {
	list.Proxies = withPlainAddress(list.Proxies)
	proxies := []string{"PROXY " + discardAddress}
	if len(list.Proxies) > 0 {
		proxies = proxies[:0]
	}
	for _, e := range list.Proxies {
		keyword := "PROXY "
		if strings.HasPrefix(e.URL, "https:") {
			keyword = "HTTPS "
		}
		proxies = append(proxies, keyword+address(e))
	}
	raw, err := json.Marshal(proxies)
	if err != nil {
		return nil, err
	}
	return []byte(`var proxies = ` + string(raw) + `;

function FindProxyForURL(url, host) {
  if (host === "localhost" || host === "127.0.0.1" || host === "::1" || host === "[::1]") return "DIRECT";
  var first = 0;
  for (var i = 0; i < host.length; i++) first = (first * 31 + host.charCodeAt(i)) % 65521;
  first %= proxies.length;
  return proxies.slice(first, first + 5).concat(proxies.slice(0, Math.max(0, first + 5 - proxies.length)))
    .slice(0, proxies.length).join("; ");
}
`), nil
}

func renderCSV(list v1.Discovery) ([]byte, error) {
	var out bytes.Buffer
	w := csv.NewWriter(&out)
	rows := [][]string{{
		"namespace", "name", "uid", "provider", "region", "zone", "ip", "port", "url", "egressIP", "healthy",
	}}
	for _, e := range list.Proxies {
		row := []string{
			e.Namespace, e.Name, e.UID, e.Provider, e.Region, e.Zone, e.IP, strconv.Itoa(e.Port), e.URL, e.EgressIP,
			strconv.FormatBool(e.Healthy),
		}
		for i, cell := range row {
			row[i] = asText(cell)
		}
		rows = append(rows, row)
	}
	err := w.WriteAll(rows)
	return out.Bytes(), err
}

// renderEnv emits assignments for "set -a; . FILE". It sets both spellings because programs
// differ in which they read.
func renderEnv(list v1.Discovery) ([]byte, error) {
	list.Proxies = withPlainAddress(list.Proxies)
	proxy := "http://" + discardAddress
	if len(list.Proxies) > 0 {
		proxy = list.Proxies[0].URL
	}
	var out strings.Builder
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"} {
		out.WriteString(name + "=" + proxy + "\n")
	}
	for _, name := range []string{"NO_PROXY", "no_proxy"} {
		out.WriteString(name + "=localhost,127.0.0.1,::1\n")
	}
	return []byte(out.String()), nil
}

func address(e v1.Endpoint) string { return net.JoinHostPort(e.IP, strconv.Itoa(e.Port)) }
