package gcefake

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// host is the prefix of every selfLink, regardless of the server's address.
const host = "https://compute.googleapis.com/compute/v1/"

// key names a resource within its collection.
type key struct{ project, scope, name string }

// path returns the relative URL, such as projects/p/zones/z/instances/n.
func (k key) path(collection string) string {
	return fmt.Sprintf("projects/%s/%s/%s/%s", k.project, k.scope, collection, k.name)
}

func (k key) link(collection string) string { return host + k.path(collection) }

// base returns the last segment of a URL.
func base(link string) string { return link[strings.LastIndexByte(link, '/')+1:] }

// regionOf maps a zone such as us-central1-a to us-central1.
func regionOf(zone string) string {
	if i := strings.LastIndexByte(zone, '-'); i > 0 {
		return zone[:i]
	}
	return zone
}

// pacific returns the zone of Compute Engine's timestamps. It ignores daylight saving time to
// avoid needing a time zone database.
func pacific() *time.Location { return time.FixedZone("PST", -8*60*60) }

// timestamp formats t like creationTimestamp: 2024-06-26T11:42:22.006-08:00.
func timestamp(t time.Time) *string {
	text := t.In(pacific()).Format("2006-01-02T15:04:05.000-07:00")
	return &text
}

// cutScope is like strings.CutPrefix but returns "" if the prefix is absent.
func cutScope(scope, prefix string) (string, bool) {
	rest, ok := strings.CutPrefix(scope, prefix)
	if !ok {
		return "", false
	}
	return rest, true
}

var uuid = regexp.MustCompile(`^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`)

func isUUID(text string) bool { return uuid.MatchString(text) }
