package server_test

import "strings"

// longReason is one byte over the limit.
var longReason = strings.Repeat("x", 1025)

// badActions covers replace, retry, hold, resume and timeline.
var badActions = map[string]badRequest{
	"unknown action":       post("explode", "{}", noRoute),
	"action in upper case": post("Hold", "{}", noRoute),
	"action with slashes":  post("hold//", "{}", noRoute),
	"action via GET":       {"GET", proxyA + "/hold", "", nil, noMethod("GET")},
	"action via PUT":       {"PUT", proxyA + "/replace", "{}", nil, noMethod("PUT")},
	"timeline via POST":    post("timeline", "{}", noMethod("POST")),
	"timeline with query":  {"GET", proxyA + "/timeline?limit=5", "", nil, unknown("limit", "5")},
	"timeline of bad name": {
		"GET", "/v1/namespaces/default/proxies/A/timeline", "", nil,
		invalid("metadata.name", "A"),
	},
	"action to bad name": {
		"POST", "/v1/namespaces/default/proxies/A/retry", "", nil,
		invalid("metadata.name", "A"),
	},
	"action to bad namespace": {
		"POST", "/v1/namespaces/-/proxies/a/resume", "", nil,
		invalid("metadata.namespace", "-"),
	},
	"action with query":          {"POST", proxyA + "/hold?for=1h", "", nil, unknown("for", "1h")},
	"action with mistyped name":  post("replace", `{"resaon": "x"}`, unknown("resaon", hidden)),
	"action field in upper case": post("retry", `{"Reason": "x"}`, unknown("Reason", hidden)),
	"replacement with duration":  post("replace", `{"for": "1h"}`, unknown("for", hidden)),
	"resume with duration":       post("resume", `{"for": "1h"}`, unknown("for", hidden)),
	"reason twice":               post("hold", `{"reason": "a", "reason": "b"}`, duplicate("reason", hidden)),
	"reason is number":           post("retry", `{"reason": 5}`, wrongType("reason", hidden)),
	"reason is null":             post("resume", `{"reason": null}`, wrongType("reason", hidden)),
	"long reason to replace":     post("replace", `{"reason": "`+longReason+`"}`, invalid("reason", cut80)),
	"long reason to retry":       post("retry", `{"reason": "`+longReason+`"}`, invalid("reason", cut80)),
	"long reason to hold":        post("hold", `{"reason": "`+longReason+`"}`, invalid("reason", cut80)),
	"long reason to resume":      post("resume", `{"reason": "`+longReason+`"}`, invalid("reason", cut80)),
	"hold for number":            post("hold", `{"for": 60}`, wrongType("for", hidden)),
	"hold without unit":          post("hold", `{"for": "60"}`, invalid("for", "60")),
	"hold for less than second":  post("hold", `{"for": "10ms"}`, invalid("for", "10ms")),
	"hold is negative":           post("hold", `{"for": "-1h"}`, invalid("for", "-1h")),
	"hold for more than year":    post("hold", `{"for": "8761h"}`, invalid("for", "8761h")),
	"action is array":            post("hold", `[]`, wrongType("body", hidden)),
	"action is null":             post("hold", `null`, wrongType("body", hidden)),
	"action is truncated":        post("hold", `{"for": "1h`, malformed),
	"action with trailing value": post("hold", `{} {}`, malformed),
	"action is form":             post("hold", "for=1h", malformed, "Content-Type", "application/x-www-form-urlencoded"),
	"action with empty key":      post("hold", "{}", invalid("Idempotency-Key", ""), "Idempotency-Key", ""),
	"action with two keys": post("hold", "{}",
		duplicate("Idempotency-Key", "a, b"), "Idempotency-Key", "a", "Idempotency-Key", "b"),
	"action one byte too large": post("hold", "{}"+strings.Repeat(" ", 1<<20-1),
		apiError{413, "body-too-large", "body", "1048577 bytes"}),
	"action in conflicting state": {
		"POST", "/v1/namespaces/default/proxies/pending/replace", "", nil,
		apiError{409, "conflict", "status.providerID", ""},
	},
	"action to missing proxy": {
		"POST", "/v1/namespaces/default/proxies/gone/hold", "", nil,
		apiError{404, "not-found", "metadata.name", "gone"},
	},
}

// badDeletes covers the query parameters of DELETE.
var badDeletes = map[string]badRequest{
	"delete with skipCleanup and no reason":    remove("skipCleanup=true", missing("reason", "")),
	"delete with skipCleanup and empty reason": remove("skipCleanup=true&reason=", missing("reason", "")),
	"delete with skipCleanup and blank reason": remove("skipCleanup=true&reason=%20", missing("reason", " ")),
	"delete with skipCleanup and long reason":  remove("skipCleanup=true&reason="+longReason, invalid("reason", cut80)),
	"delete with long reason":                  remove("reason="+longReason, invalid("reason", cut80)),
	"delete with boolean is yes":               remove("skipCleanup=yes&reason=x", wrongType("skipCleanup", "yes")),
	"delete with boolean is 1":                 remove("skipCleanup=1&reason=x", wrongType("skipCleanup", "1")),
	"delete with empty boolean":                remove("skipCleanup=&reason=x", wrongType("skipCleanup", "")),
	"delete with two booleans": remove("skipCleanup=false&skipCleanup=true",
		duplicate("skipCleanup", "false, true")),
	"delete with two reasons":       remove("reason=a&reason=b", duplicate("reason", "a, b")),
	"delete with mistyped boolean":  remove("skipcleanup=true&reason=x", unknown("skipcleanup", "true")),
	"delete with unknown parameter": remove("cascade=true", unknown("cascade", "true")),
	"delete with force is 1":        remove("force=1", wrongType("force", "1")),
}
