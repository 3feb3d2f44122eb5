package request

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// CheckParameters returns middleware that validates the path, query and headers. The generated
// code would accept these errors, or reject them without naming the parameter.
func CheckParameters(allowed []string) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			err := cmp.Or(checkPath(c), CheckQuery(c.Request().URL, allowed), checkHeaders(c.Request().Header))
			if err != nil {
				return err
			}
			return next(c)
		}
	}
}

func checkPath(c *echo.Context) error {
	for _, param := range c.PathValues() {
		switch value := param.Value; {
		case value == "":
			return &v1.FieldError{Field: "metadata." + param.Name, Problem: "is empty"}
		case strings.Contains(value, "/"): // echo's last parameter takes the rest of the path; %2F is still encoded here
			return echo.ErrNotFound
		}
	}
	return nil
}

// CheckQuery rejects repeated, invalid and unknown parameters. A mistyped filter must not
// silently match everything.
func CheckQuery(u *url.URL, allowed []string) error {
	if u.RawQuery == "" {
		return nil
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return problem.MalformedRequest.New("the query string is malformed")
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch values := query[name]; {
		case !slices.Contains(allowed, name):
			return problem.UnknownField.ForField(name, maskToken(name, values[0]), "is not a query parameter of this route")
		case len(values) > 1:
			return problem.DuplicateField.ForField(name, maskToken(name, strings.Join(values, ", ")), "appears more than once")
		}
		if err := checkValue(name, query[name][0]); err != nil {
			return err
		}
	}
	return nil
}

// maskToken keeps tokens out of error responses.
func maskToken(name, value string) string {
	if strings.EqualFold(name, TokenParameter) {
		return problem.Hidden
	}
	return value
}

// checkValue applies the rules that are the same on every route. It parses wait up front, so
// that an invalid value is rejected before the write.
func checkValue(name, value string) error {
	switch {
	case slices.Equal(Enumeration(name), booleans) && !slices.Contains(booleans, value):
		return problem.WrongType.ForField(name, value, "is not true or false")
	case name == "limit" && !limitPattern.MatchString(value):
		return problem.WrongType.ForField(name, value, "is not an integer from 0 to 100000")
	case maxValueBytes[name] > 0 && len(value) > maxValueBytes[name]:
		return TooLong(name, value, maxValueBytes[name])
	case name == "wait" && value == "":
		return &v1.FieldError{Field: "wait", Problem: `is empty; give a duration such as "30s", or omit it`}
	case name == "wait":
		_, err := ParseWait(value)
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
	"pool": MaxNameBytes, "labels": 4096, "continue": 1024, "sticky": 1024,
}

// TooLong returns the error for a value that exceeds maxBytes.
func TooLong(field, value string, maxBytes int) error {
	return &v1.FieldError{Field: field, Value: value, Problem: "is more than " + strconv.Itoa(maxBytes) + " bytes"}
}

var limitPattern = regexp.MustCompile(`^(100000|[0-9]{1,5})$`)

func checkHeaders(header http.Header) error {
	for _, name := range []string{IdempotencyKey, IfMatch} {
		if values := header.Values(name); len(values) > 1 {
			return problem.DuplicateField.ForField(name, strings.Join(values, ", "), "appears more than once")
		}
	}
	if etags := header.Values(ifNoneMatch); len(etags) > 1 {
		header.Set(ifNoneMatch, strings.Join(etags, ", ")) // equivalent, by RFC 9110
	}
	return nil
}
