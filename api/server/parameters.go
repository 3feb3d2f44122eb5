package server

import (
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/server/strictjson"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	IdempotencyKey = "Idempotency-Key"
	ifNoneMatch    = "If-None-Match"
	IfMatch        = "If-Match"
	skipCleanup    = "skipCleanup"
	limit          = "limit"
	shuffle        = "shuffle"
	wait           = "wait"
)

// operation is what a route demands beyond its handler.
type operation struct {
	scope access.Scope // that a token needs
	// query are the parameters of openapi.yaml. A name that is not there is refused: a
	// mistyped filter must not become no filter.
	query []string
}

// operations are those of openapi.yaml by operationId. The health checks are left out:
// they need no token, and what supervisors add to them is their own affair.
var operations = map[string]operation{
	"listProviders":  {access.ScopeRead, nil},
	"listProxies":    {access.ScopeRead, listFilters},
	"listAllProxies": {access.ScopeRead, listFilters},
	"getProxy":       {access.ScopeRead, nil},
	"getTimeline":    {access.ScopeRead, nil},
	"applyProxy":     {access.ScopeWrite, []string{wait}},
	"deleteProxy":    {access.ScopeWrite, []string{skipCleanup, "reason", wait}},
	"replaceProxy":   {access.ScopeWrite, []string{wait}},
	"retryProxy":     {access.ScopeWrite, []string{wait}},
	"holdProxy":      {access.ScopeWrite, []string{wait}},
	"resumeProxy":    {access.ScopeWrite, []string{wait}},
	"getDiscovery":   {access.ScopeDiscovery, append([]string{"format", limit, shuffle, wait}, filters...)},
	"pickProxy":      {access.ScopeDiscovery, append([]string{"format", "sticky"}, filters...)},
	// An address is all that a browser's event source can be given.
	"watchDiscovery": {access.ScopeDiscovery, filters},
	"reportProxy":    {access.ScopeDiscovery, []string{"namespace", "provider", "region", "zone", "labels", "healthy"}},
}

// filters are what the routes of discovery have in common.
var filters = []string{"namespace", "provider", "region", "zone", "labels", "healthy", "for", tokenParameter}

// listFilters are what the lists of Proxies have in common.
var listFilters = []string{"labels", "provider", "region", "phase", "health", "reason", limit, "continue"}

// operationChecks are the middlewares that hold each operation to its table.
func operationChecks() map[string][]echo.MiddlewareFunc {
	checks := map[string][]echo.MiddlewareFunc{}
	for name, o := range operations {
		checks[name] = []echo.MiddlewareFunc{allow(o.scope), CheckParameters(o.query)}
	}
	return checks
}

// CheckParameters returns middleware that validates the path, query and headers. The generated
// code would accept these errors, or reject them without naming the parameter.
func CheckParameters(allowed []string) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			for _, err := range []error{checkPath(c), CheckQuery(c.Request().URL, allowed), checkHeaders(c.Request().Header)} {
				if err != nil {
					return err
				}
			}
			return next(c)
		}
	}
}

func checkPath(c echo.Context) error {
	for _, name := range c.ParamNames() {
		switch value := c.Param(name); {
		case value == "":
			return &v1.FieldError{Field: "metadata." + name, Problem: "is empty"}
		case strings.Contains(value, "/"): // echo's last parameter takes the rest of the path; %2F is still encoded here
			return echo.ErrNotFound
		}
	}
	return nil
}

func CheckQuery(u *url.URL, allowed []string) error {
	if u.RawQuery == "" {
		return nil
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return &problem{kind: malformedRequest, detail: "the query string is malformed"}
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch values := query[name]; {
		case !slices.Contains(allowed, name):
			return &problem{unknownField, name, maskToken(name, values[0]), "is not a query parameter of this route"}
		case len(values) > 1:
			return &problem{duplicateField, name, maskToken(name, strings.Join(values, ", ")), "appears more than once"}
		}
		if err := checkValue(name, query[name][0]); err != nil {
			return err
		}
	}
	return nil
}

// maskToken keeps tokens out of error responses.
func maskToken(name, value string) string {
	if strings.EqualFold(name, tokenParameter) {
		return strictjson.Hidden
	}
	return value
}

// checkValue applies the rules that are the same on every route. It parses wait up front, so
// that an invalid value is rejected before the write.
func checkValue(name, value string) error {
	switch {
	case (name == skipCleanup || name == shuffle) && value != "true" && value != "false":
		return &problem{wrongType, name, value, "is not true or false"}
	case name == limit && !limitPattern.MatchString(value):
		return &problem{wrongType, name, value, "is not an integer from 0 to 100000"}
	case maxValueBytes[name] > 0 && len(value) > maxValueBytes[name]:
		return TooLong(name, value, maxValueBytes[name])
	case name == wait && value == "":
		return &v1.FieldError{Field: wait, Problem: `is empty: a duration such as "30s", or no such parameter`}
	case name == wait:
		_, err := waitOf(value)
		return err
	default:
		return nil
	}
}

// MaxNameBytes is the maximum length of a DNS name.
const MaxNameBytes = 253

// maxValueBytes limits the parameters that no handler validates.
var maxValueBytes = map[string]int{
	"namespace": MaxNameBytes, "provider": MaxNameBytes, "region": MaxNameBytes, "zone": MaxNameBytes,
	"labels": 4096, "continue": 1024, "sticky": 1024,
}

func TooLong(field, value string, maxBytes int) error {
	return &v1.FieldError{Field: field, Value: value, Problem: "is more than " + strconv.Itoa(maxBytes) + " bytes"}
}

var limitPattern = regexp.MustCompile(`^(100000|[0-9]{1,5})$`)

func checkHeaders(header http.Header) error {
	for _, name := range []string{IdempotencyKey, IfMatch} {
		if values := header.Values(name); len(values) > 1 {
			return &problem{duplicateField, name, strings.Join(values, ", "), "appears more than once"}
		}
	}
	if etags := header.Values(ifNoneMatch); len(etags) > 1 {
		header.Set(ifNoneMatch, strings.Join(etags, ", ")) // equivalent, by RFC 9110
	}
	return nil
}
