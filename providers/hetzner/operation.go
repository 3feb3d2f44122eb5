package hetzner

import (
	"net/http"
	"regexp"
)

var (
	resourcePathRE = regexp.MustCompile(
		`/(servers|server_types|images|firewalls|ssh_keys|locations|pricing)(/\d+)?(/actions(/\w+)?)?$`)
	numberRE = regexp.MustCompile(`\d+`)
)

// operation names a request as the API reference does, such as "GET /servers/{id}".
func operation(r *http.Request) string {
	return r.Method + " " + numberRE.ReplaceAllString(resourcePathRE.FindString(r.URL.Path), "{id}")
}
