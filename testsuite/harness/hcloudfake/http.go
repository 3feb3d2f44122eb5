package hcloudfake

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

// Exchange is a request and the API's response.
type Exchange = restfake.Exchange

type (
	object   = restfake.Object
	request  = restfake.Request
	response = restfake.Response
)

type apiError struct {
	status        int
	code, message string
}

func (e apiError) response() response {
	return restfake.JSON(e.status, object{"error": object{"code": e.code, "message": e.message, "details": nil}})
}

func notFound(kind string) response {
	return apiError{http.StatusNotFound, "not_found", kind + " not found"}.response()
}

// noField leaves an error's details empty, as users have recorded for an unsupported location.
const noField = ""

func fieldError(status int, code, field, message string) response {
	details := object{}
	if field != noField {
		details["fields"] = []object{{"name": field, "messages": []string{message}}}
	}
	return restfake.JSON(status, object{"error": object{"code": code, "message": message, "details": details}})
}

func invalidInput(field, message string) response {
	return fieldError(http.StatusUnprocessableEntity, "invalid_input", field, message)
}

func nameTaken(kind string) response {
	return fieldError(http.StatusConflict, "uniqueness_error", "name", kind+" name is already used")
}

func badJSON() response {
	return apiError{http.StatusBadRequest, "json_error", "invalid JSON"}.response()
}

func (s *Server) routes() map[string]restfake.Handler {
	return map[string]restfake.Handler{
		"GET /v1/servers":                           s.listServers,
		"POST /v1/servers":                          s.createServer,
		"GET /v1/servers/{id}":                      s.getServer,
		"DELETE /v1/servers/{id}":                   s.deleteServer,
		"GET /v1/servers/actions":                   s.listActions,
		"GET /v1/servers/{id}/actions":              s.listActions,
		"GET /v1/firewalls":                         s.listFirewalls,
		"POST /v1/firewalls":                        s.createFirewall,
		"DELETE /v1/firewalls/{id}":                 s.deleteFirewall,
		"POST /v1/firewalls/{id}/actions/set_rules": s.setRules,
		"GET /v1/ssh_keys":                          s.listKeys,
		"POST /v1/ssh_keys":                         s.createKey,
		"DELETE /v1/ssh_keys/{id}":                  s.deleteKey,
		"GET /v1/primary_ips":                       s.listPrimaryIPs,
		"GET /v1/locations":                         s.listLocations,
		"GET /v1/server_types":                      s.listServerTypes,
		"GET /v1/images":                            s.listImages,
		"GET /v1/images/{id}":                       s.getImage,
		"GET /v1/pricing":                           s.getPricing,
		"/":                                         func(request) response { return notFound("route") },
	}
}

// serve applies the rate limit, which also counts unauthenticated requests, and checks the token.
func (s *Server) serve(r request, handle restfake.Handler) response {
	switch {
	case !s.takeToken(r.ResponseHeader):
		s.rejected++
		return apiError{http.StatusTooManyRequests, "rate_limit_exceeded", "limit of requests per hour reached"}.response()
	case !r.HasToken(s.token):
		return apiError{http.StatusUnauthorized, "unauthorized", "unable to authenticate"}.response()
	case s.readOnly && r.Method != http.MethodGet:
		return apiError{http.StatusForbidden, "forbidden", "not allowed because token is readonly"}.response()
	case s.rejection != nil:
		return s.rejection.response()
	default:
		return handle(r)
	}
}

// takeToken spends one request of a budget that refills evenly over an hour.
func (s *Server) takeToken(header http.Header) bool {
	s.requests++
	now, limit := s.opts.Now(), float64(s.opts.RequestsPerHour)
	s.tokens, s.refilled = min(limit, s.tokens+now.Sub(s.refilled).Hours()*limit), now
	allowed := s.tokens >= 1
	if allowed {
		s.tokens--
	}
	full := now.Add(time.Duration((limit - s.tokens) / limit * float64(time.Hour)))
	header.Set("Date", now.UTC().Format(http.TimeFormat))
	header.Set("RateLimit-Limit", strconv.Itoa(s.opts.RequestsPerHour))
	header.Set("RateLimit-Remaining", strconv.Itoa(int(s.tokens)))
	header.Set("RateLimit-Reset", strconv.FormatInt(full.Unix(), 10))
	return allowed
}

const defaultPageSize = 25

// page returns the requested page of items, which are in order of ID, and its meta object. The
// reference gives no default order, so without "sort" the newest comes first.
func page[T any](s *Server, r request, items []T) ([]T, object) {
	items = slices.Clone(items)
	if sort := r.URL.Query().Get("sort"); sort != "id" && sort != "id:asc" {
		slices.Reverse(items)
	}
	selected, p := restfake.Paginate(r, items, defaultPageSize, s.pageSize)
	pagination := object{
		"page": p.Number, "per_page": p.Size, "previous_page": nil, "next_page": nil, "last_page": p.Last,
		"total_entries": len(items),
	}
	if p.Number > 1 {
		pagination["previous_page"] = p.Number - 1
	}
	if p.Number < p.Last {
		pagination["next_page"] = p.Number + 1
	}
	return selected, object{"pagination": pagination}
}

func list[T any](s *Server, r request, key string, items []T) response {
	items, meta := page(s, r, items)
	return restfake.JSON(http.StatusOK, object{key: items, "meta": meta})
}

// matches applies the parameters name and label_selector. Selectors support only k=v and k.
func matches(r request, name string, labels map[string]string) bool {
	query := r.URL.Query()
	for term := range strings.SplitSeq(query.Get("label_selector"), ",") {
		key, want, compare := strings.Cut(term, "=")
		if got, ok := labels[key]; term != "" && (!ok || compare && got != want) {
			return false
		}
	}
	return !query.Has("name") || query.Get("name") == name
}

func matchesStatus(r request, status string) bool {
	wanted := r.URL.Query()["status"]
	return len(wanted) == 0 || slices.Contains(wanted, status)
}

const labelPattern = `[a-zA-Z0-9]([-_.a-zA-Z0-9]{0,61}[a-zA-Z0-9])?`

var (
	labelKeyRE   = regexp.MustCompile(`^([-.a-z0-9]{1,253}/)?` + labelPattern + `$`)
	labelValueRE = regexp.MustCompile(`^(` + labelPattern + `)?$`)
)

// labelProblem describes an invalid label, or returns "".
func labelProblem(labels map[string]string) string {
	for key, value := range labels {
		if !labelKeyRE.MatchString(key) || strings.HasPrefix(key, "hetzner.cloud/") || !labelValueRE.MatchString(value) {
			return fmt.Sprintf("label %q is not correctly formatted", key)
		}
	}
	return ""
}

// nonNil returns labels in a form that encodes as an object.
func nonNil(labels map[string]string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, labels)
	return out
}
