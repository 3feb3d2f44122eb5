package gcefake

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// call is a parsed API request. Handlers run with the server's lock held.
type call struct {
	*Server
	method  string // for example instances.insert
	project string
	scope   string // zones/us-central1-a, regions/us-central1, global
	name    string // resource name; "" for a collection
	version string // of the API, such as 2026-09-01; "" if the request names none
	query   url.Values
	fields  selection // of a successful response
	body    []byte
	now     time.Time
}

// handler returns a protobuf message or JSON value, or an Answer as its error.
type handler func(c *call) (any, error)

// maxBody exceeds any valid request. Metadata alone may be 512 KiB.
const maxBody = 4 << 20

func (s *Server) newCall(r *http.Request, method string) (*call, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody))
	if err != nil {
		return nil, apiError(http.StatusBadRequest, "badRequest", "the body cannot be read: %v", err)
	}
	c := &call{
		Server: s, method: method, project: project(r), scope: "global", name: r.PathValue("name"),
		version: r.Header.Get("X-Goog-Api-Version"), query: r.URL.Query(), body: body,
	}
	if c.fields, err = parseSelection(c.query.Get("fields")); err != nil {
		return nil, err
	}
	if zone := r.PathValue("zone"); zone != "" {
		c.scope = "zones/" + zone
	}
	if region := r.PathValue("region"); region != "" {
		c.scope = "regions/" + region
	}
	c.nameFromBody()
	return c, nil
}

// project returns the project in the URL, without Resource Manager's method suffix.
// https://cloud.google.com/resource-manager/reference/rest/v1/projects/testIamPermissions
func project(r *http.Request) string {
	return strings.TrimSuffix(r.PathValue("project"), ":testIamPermissions")
}

// nameFromBody reads the resource name of an insert, for fault matching and the call log.
func (c *call) nameFromBody() {
	var body struct {
		Name string `json:"name"`
	}
	if c.name == "" && json.Unmarshal(c.body, &body) == nil {
		c.name = body.Name
	}
}

// zone returns the call's zone, or "" if it is not zonal.
func (c *call) zone() string {
	zone, _ := strings.CutPrefix(c.scope, "zones/")
	if zone == c.scope {
		return ""
	}
	return zone
}

func (c *call) key() key { return key{c.project, c.scope, c.name} }

// decodeBody parses the request body and rejects unknown fields.
// https://cloud.google.com/apis/design/errors
func (c *call) decodeBody(into proto.Message) error {
	if err := protojson.Unmarshal(c.body, into); err != nil {
		return apiError(http.StatusBadRequest, "badRequest", "Invalid JSON payload received. %v", err)
	}
	return nil
}

// encode marshals a handler's result.
func encode(out any) ([]byte, error) {
	if message, ok := out.(proto.Message); ok {
		return protojson.Marshal(message)
	}
	return json.Marshal(out)
}

// items renders messages for a list.
func items[M proto.Message](all []M) ([]json.RawMessage, error) {
	out := make([]json.RawMessage, 0, len(all))
	for _, msg := range all {
		raw, err := protojson.Marshal(msg)
		if err != nil {
			return nil, err
		}
		out = append(out, raw)
	}
	return out, nil
}

// projectOf returns the project in a resource URL. A URL without one refers to the call's project.
func (c *call) projectOf(link string) string {
	_, rest, found := strings.Cut(link, "projects/")
	if !found {
		return c.project
	}
	project, _, _ := strings.Cut(rest, "/")
	return project
}
