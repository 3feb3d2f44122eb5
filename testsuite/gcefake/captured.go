package gcefake

import (
	"embed"
	"encoding/json"
	"fmt"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/encoding/protojson"
)

// Each file holds an error response or failed operation, its source, and a note on which parts
// were observed and which were constructed.
//
//go:embed testdata/*.json
var testdata embed.FS

// Placeholder names used in the captured responses.
const (
	CapturedProject  = "example-proj"
	CapturedZone     = "us-central1-a"
	CapturedInstance = "proxy-aaaaaaaaaaaaaaaa"
)

type capture struct {
	Case        string          `json:"case"`
	Source      string          `json:"source"`
	Evidence    string          `json:"evidence"`
	Status      int             `json:"status"`
	ContentType string          `json:"contentType"`
	Body        json.RawMessage `json:"body"`
	Text        string          `json:"text"`
	Operation   json.RawMessage `json:"operation"`
}

func loadCapture(name string) capture {
	raw, err := testdata.ReadFile("testdata/" + name + ".json")
	if err != nil {
		panic(fmt.Sprintf("unknown captured response %q; use a name from testdata", name))
	}
	var c capture
	if err := json.Unmarshal(raw, &c); err != nil {
		panic(fmt.Sprintf("captured response %q: %v", name, err))
	}
	return c
}

// Captured returns the response in testdata/<name>.json. It panics if there is none.
func Captured(name string) Answer {
	c := loadCapture(name)
	if c.Status == 0 {
		panic(fmt.Sprintf("%q is a failed operation, not a response; use Failed", name))
	}
	body := []byte(c.Text)
	if c.Body != nil {
		body = c.Body
	}
	return Answer{Status: c.Status, ContentType: c.ContentType, Body: body}
}

// About returns a copy with the placeholder names replaced. Empty arguments are ignored.
func (a Answer) About(project, zone, instance string) Answer {
	a.Body = []byte(replaceNames(string(a.Body), project, zone, instance))
	return a
}

func replaceNames(text, project, zone, instance string) string {
	pairs := []string{}
	for old, replacement := range map[string]string{
		CapturedProject: project, CapturedZone: zone, CapturedInstance: instance,
	} {
		if replacement != "" {
			pairs = append(pairs, old, replacement)
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// Failure is the error of an operation that failed after it was accepted.
// https://cloud.google.com/compute/docs/reference/rest/v1/zoneOperations
type Failure struct {
	Error   *computepb.Error
	Code    int32  // httpErrorStatusCode
	Message string // httpErrorMessage
}

// Failed returns the failure in testdata/<name>.json, with names replaced as by Answer.About. It
// panics if there is none.
func Failed(name, project, zone, instance string) Failure {
	c := loadCapture(name)
	if c.Operation == nil {
		panic(fmt.Sprintf("%q is a response, not a failed operation; use Captured", name))
	}
	var op computepb.Operation
	if err := protojson.Unmarshal([]byte(replaceNames(string(c.Operation), project, zone, instance)), &op); err != nil {
		panic(fmt.Sprintf("captured operation %q: %v", name, err))
	}
	return Failure{Error: op.GetError(), Code: op.GetHttpErrorStatusCode(), Message: op.GetHttpErrorMessage()}
}
