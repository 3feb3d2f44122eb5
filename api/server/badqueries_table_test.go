package server_test

import (
	"encoding/base64"
	"net/url"
	"strings"
)

func discoveryQuery(query string, want apiError) badRequest {
	return badRequest{"GET", "/v1/discovery?" + query, "", nil, want}
}

func listQuery(query string, want apiError) badRequest {
	return badRequest{"GET", "/v1/namespaces/default/proxies?" + query, "", nil, want}
}

// continueAfter sends a well-formed continue token with an invalid key.
func continueAfter(key string) badRequest {
	token := "v1." + base64.RawURLEncoding.EncodeToString([]byte(key))
	return listQuery("continue="+token, invalid("continue", token))
}

// ifMatch sends a write with an invalid If-Match header.
func ifMatch(tag string) badRequest {
	return post("hold", "{}", invalid("If-Match", tag), "If-Match", tag)
}

var (
	name254     = strings.Repeat("x", 254)
	selector4k  = strings.Repeat("a,", 2048) + "b"
	labelsField = "labels"

	longSelector    = invalid("labels", selector4k[:80]+"…")
	twoTags         = duplicate("If-Match", `"1", "2"`)
	wrongGeneration = apiError{412, "precondition-failed", "metadata.generation", "1"}
)

// badDiscovery covers the query parameters of discovery, pick and events.
var badDiscovery = map[string]badRequest{
	"a limit that is a word":       discoveryQuery("limit=many", wrongType("limit", "many")),
	"a limit that is empty":        discoveryQuery("limit=", wrongType("limit", "")),
	"a limit below 0":              discoveryQuery("limit=-1", wrongType("limit", "-1")),
	"a limit with a sign":          discoveryQuery("limit=%2B1", wrongType("limit", "+1")),
	"a limit with a fraction":      discoveryQuery("limit=1.5", wrongType("limit", "1.5")),
	"a limit in hexadecimal":       discoveryQuery("limit=0x10", wrongType("limit", "0x10")),
	"a limit of wide digits":       discoveryQuery("limit=%EF%BC%91", wrongType("limit", "１")),
	"a limit that is too high":     discoveryQuery("limit=100001", wrongType("limit", "100001")),
	"a limit that no integer has":  discoveryQuery("limit=99999999999999999999", wrongType("limit", "99999999999999999999")),
	"a limit twice":                discoveryQuery("limit=1&limit=1", duplicate("limit", "1, 1")),
	"a limit as an array":          discoveryQuery("limit[]=1", unknown("limit[]", "1")),
	"a shuffle that is 1":          discoveryQuery("shuffle=1", wrongType("shuffle", "1")),
	"a shuffle in capitals":        discoveryQuery("shuffle=True", wrongType("shuffle", "True")),
	"a shuffle that is a switch":   discoveryQuery("shuffle", wrongType("shuffle", "")),
	"a health that nobody knows":   discoveryQuery("healthy=maybe", invalid("healthy", "maybe")),
	"a health of another route":    discoveryQuery("healthy=unknown", invalid("healthy", "unknown")),
	"the filter of another route":  discoveryQuery("phase=Running", unknown("phase", "Running")),
	"a filter in capitals":         discoveryQuery("Provider=gcp", unknown("Provider", "gcp")),
	"a provider twice":             discoveryQuery("provider=a&provider=b", duplicate("provider", "a, b")),
	"a namespace that is too long": discoveryQuery("namespace="+name254, invalid("namespace", cut80)),
	"a provider that is too long":  discoveryQuery("provider="+name254, invalid("provider", cut80)),
	"a region that is too long":    discoveryQuery("region="+name254, invalid("region", cut80)),
	"a zone that is too long":      discoveryQuery("zone="+name254, invalid("zone", cut80)),
	"a selector without an end":    discoveryQuery("labels=tier+in+(gold", invalid(labelsField, "tier in (gold")),
	"a selector of an operator":    discoveryQuery("labels=%3D", invalid(labelsField, "=")),
	"a selector with a slash":      discoveryQuery("labels=/a%3Db", invalid(labelsField, "/a=b")),
	"a selector with an umlaut":    discoveryQuery("labels=%C3%BC%3Da", invalid(labelsField, "ü=a")),
	"a selector with a zero byte":  discoveryQuery("labels=a%3D%00", invalid(labelsField, "a=\x00")),
	"a selector that is no UTF-8":  discoveryQuery("labels=a%3D%FF", invalid(labelsField, "a=\uFFFD")),
	"a selector that climbs":       discoveryQuery("labels=../a", invalid(labelsField, "../a")),
	"a selector of 4097 bytes":     discoveryQuery("labels="+url.QueryEscape(selector4k), longSelector),
	"a wait without a unit":        discoveryQuery("wait=30", invalid("wait", "30")),
	"a wait that is empty":         discoveryQuery("wait=", invalid("wait", "")),
	"a wait below 0":               discoveryQuery("wait=-1s", invalid("wait", "-1s")),
	"a wait of more than a minute": discoveryQuery("wait=61s", invalid("wait", "61s")),
	"a wait that no number holds":  discoveryQuery("wait=99999999999h", invalid("wait", "99999999999h")),
	"a wait twice":                 discoveryQuery("wait=1s&wait=2s", duplicate("wait", "1s, 2s")),
	"a query with a hash in it":    discoveryQuery("x=%23", unknown("x", "#")),
	"a query of a name alone":      discoveryQuery("=1", unknown("", "")),
	"a query that is half a byte":  discoveryQuery("format=%e", malformed),
	"a discovery that is written":  {"POST", "/v1/discovery", "{}", nil, noMethod("POST")},
	"a pick in another format":     {"GET", "/v1/discovery/pick?format=pac", "", nil, invalid("format", "pac")},
	"a pick of several":            {"GET", "/v1/discovery/pick?limit=2", "", nil, unknown("limit", "2")},
	"a pick that waits":            {"GET", "/v1/discovery/pick?wait=1s", "", nil, unknown("wait", "1s")},
	"a pick with a long key": {
		"GET", "/v1/discovery/pick?sticky=" + strings.Repeat("x", 1025), "", nil, invalid("sticky", cut80),
	},
	"a pick with two keys":         {"GET", "/v1/discovery/pick?sticky=a&sticky=b", "", nil, duplicate("sticky", "a, b")},
	"a pick that is put":           {"PUT", "/v1/discovery/pick", "{}", nil, noMethod("PUT")},
	"events in a format":           {"GET", "/v1/discovery/events?format=txt", "", nil, unknown("format", "txt")},
	"events of a bad selector":     {"GET", "/v1/discovery/events?labels=a+b", "", nil, invalid(labelsField, "a b")},
	"events that are deleted":      {"DELETE", "/v1/discovery/events", "", nil, noMethod("DELETE")},
	"a path that climbs":           {"GET", "/v1/discovery/../providers", "", nil, noRoute},
	"a path that climbs, encoded":  {"GET", "/v1/discovery/%2e%2e/providers", "", nil, noRoute},
	"a path with two slashes":      {"GET", "//v1/discovery", "", nil, noRoute},
	"a path with a backslash":      {"GET", `/v1\discovery`, "", nil, noRoute},
	"a path with its slash hidden": {"GET", "/v1%2fdiscovery", "", nil, noRoute},
}

// badLists covers the query parameters of proxy lists.
var badLists = map[string]badRequest{
	"a phase in small letters":         listQuery("phase=running", invalid("phase", "running")),
	"a phase that is several":          listQuery("phase=Running,Pending", invalid("phase", "Running,Pending")),
	"a list of no health":              listQuery("health=any", invalid("health", "any")),
	"the filter of discovery":          listQuery("healthy=true", unknown("healthy", "true")),
	"a list by zone":                   listQuery("zone=b", unknown("zone", "b")),
	"a list in another format":         listQuery("format=txt", unknown("format", "txt")),
	"a list that is shuffled":          listQuery("shuffle=true", unknown("shuffle", "true")),
	"a list that waits":                listQuery("wait=1s", unknown("wait", "1s")),
	"a list of a long reason":          listQuery("reason="+name254, invalid("reason", cut80)),
	"a list of two reasons":            listQuery("reason=a&reason=b", duplicate("reason", "a, b")),
	"a list of a bad selector":         listQuery("labels=a%3D%3D%3Db", invalid(labelsField, "a===b")),
	"a list with a bad limit":          listQuery("limit=1e3", wrongType("limit", "1e3")),
	"a list of all with a token":       {"GET", "/v1/proxies?token=x", "", nil, unknown("token", "(hidden)")},
	"a list of all that is put":        {"PUT", "/v1/proxies", "{}", nil, noMethod("PUT")},
	"a list of all with a bad phase":   {"GET", "/v1/proxies?phase=Gone", "", nil, invalid("phase", "Gone")},
	"a list of all in a namespace":     {"GET", "/v1/proxies?namespace=a", "", nil, unknown("namespace", "a")},
	"a continue that is a name":        listQuery("continue=a", invalid("continue", "a")),
	"a continue of another kind":       listQuery("continue=v2.ZGVmYXVsdCBh", invalid("continue", "v2.ZGVmYXVsdCBh")),
	"a continue of nothing":            listQuery("continue=v1.", invalid("continue", "v1.")),
	"a continue that is no base64":     listQuery("continue=v1.%2A", invalid("continue", "v1.*")),
	"a continue that is padded":        listQuery("continue=v1.YSBi%3D%3D", invalid("continue", "v1.YSBi==")),
	"a continue without a name":        continueAfter("default"),
	"a continue of an empty name":      continueAfter("default "),
	"a continue of three names":        continueAfter("a b c"),
	"a continue that climbs":           continueAfter("default ../a"),
	"a continue in capitals":           continueAfter("Default A"),
	"a continue with a zero byte":      continueAfter("default a\x00"),
	"a continue that is no UTF-8":      continueAfter("\xff \xff"),
	"a continue of a long name":        listQuery("continue="+strings.Repeat("x", 1025), invalid("continue", cut80)),
	"a continue twice":                 listQuery("continue=a&continue=b", duplicate("continue", "a, b")),
	"providers with a continue":        {"GET", "/v1/providers?continue=x", "", nil, unknown("continue", "x")},
	"a Proxy with a filter":            {"GET", proxyA + "?labels=a", "", nil, unknown("labels", "a")},
	"a Proxy that is waited for":       {"GET", proxyA + "?wait=1s", "", nil, unknown("wait", "1s")},
	"a message that waits for a word":  {"POST", proxyA + "/retry?wait=long", "", nil, invalid("wait", "long")},
	"a delete that waits for too long": remove("wait=1h", invalid("wait", "1h")),
	"a put that waits for too long":    {"PUT", proxyA + "?wait=1m1s", minimalBody, nil, invalid("wait", "1m1s")},
}

// badPreconditions covers If-Match.
var badPreconditions = map[string]badRequest{
	"a condition without quotes":      ifMatch("1"),
	"a condition that is weak":        ifMatch(`W/"1"`),
	"a condition on anything":         ifMatch("*"),
	"a condition on several":          ifMatch(`"1", "2"`),
	"a condition on nothing":          ifMatch(""),
	"a condition on 0":                ifMatch(`"0"`),
	"a condition below 0":             ifMatch(`"-1"`),
	"a condition that begins with 0":  ifMatch(`"01"`),
	"a condition in wide digits":      ifMatch(`"１"`),
	"a condition that no integer has": ifMatch(`"9999999999999999999"`),
	"a condition with one quote":      ifMatch(`"1`),
	"a condition on a word":           ifMatch(`"latest"`),
	"two conditions":                  post("hold", "{}", twoTags, "If-Match", `"1"`, "If-Match", `"2"`),
	"a bad condition for a put":       put(gcpBody, invalid("If-Match", "x"), "If-Match", "x"),
	"a bad condition for a delete":    {"DELETE", proxyA, "", []string{"If-Match", "x"}, invalid("If-Match", "x")},
	"a condition on what is gone by":  put(gcpBody, wrongGeneration, "If-Match", `"2"`),
	"a condition on what is not there": {
		"PUT", "/v1/namespaces/default/proxies/new", minimalBody,
		[]string{"If-Match", `"1"`},
		apiError{412, "precondition-failed", "", ""},
	},
	"a message on what is gone by": post("hold", "{}", wrongGeneration, "If-Match", `"7"`),
}
