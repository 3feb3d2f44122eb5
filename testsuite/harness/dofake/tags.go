package dofake

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

var tagRE = regexp.MustCompile(`^[a-zA-Z0-9_\-:]+$`)

func invalidTag(name string) bool { return len(name) > 255 || !tagRE.MatchString(name) }

// ensureTag creates a tag unless it exists, and returns the capitalisation that it had first.
func (s *Server) ensureTag(name string) string {
	if i := slices.IndexFunc(s.tags, func(tag string) bool { return strings.EqualFold(tag, name) }); i >= 0 {
		return s.tags[i]
	}
	s.tags = append(s.tags, name)
	return name
}

// applyTags gives a Droplet the tags of its request. It is open when new tags come to exist, and in
// which order a Droplet shows them. Here they exist only from now, and the order is reversed.
func (s *Server) applyTags(d *droplet, now time.Time) {
	d.tagged = now
	for _, name := range slices.Backward(d.Tags) {
		if tag := s.ensureTag(name); !slices.Contains(d.tags, tag) {
			d.tags = append(d.tags, tag)
		}
	}
}

func (s *Server) taggedWith(tag string) []*droplet {
	return filter(s.droplets, func(d *droplet) bool { return !d.gone && slices.Contains(d.tags, tag) })
}

// renderTag counts only the resources that the token may read.
func (s *Server) renderTag(name string) object {
	all, droplets := object{"count": 0}, object{"count": 0}
	if tagged := s.taggedWith(name); len(tagged) > 0 && s.permits("droplet:read") {
		uri := fmt.Sprint(s.URL, "/v2/droplets/", tagged[len(tagged)-1].id)
		all["count"], all["last_tagged_uri"] = len(tagged), uri
		droplets["count"], droplets["last_tagged_uri"] = len(tagged), uri
	}
	all["droplets"] = droplets
	return object{"name": name, "resources": all}
}

func (s *Server) listTags(r request) response { return list(r, "tags", s.tags, s.renderTag) }

// createTag also succeeds for a tag that exists: the description lists no conflict. So a tag cannot
// serve as a lock.
func (s *Server) createTag(r request) response {
	var body struct{ Name string }
	if json.Unmarshal(r.Payload, &body) != nil || invalidTag(body.Name) {
		message := fmt.Sprintf("Error validating resource tag: %q contains invalid characters", body.Name)
		return restfake.JSON(http.StatusBadRequest, object{"error": message, "messages": nil, "root_causes": []string{}})
	}
	return restfake.JSON(http.StatusCreated, object{"tag": s.renderTag(s.ensureTag(body.Name))})
}

// getTag, like every URL of a tag, needs the canonical capitalisation.
func (s *Server) getTag(r request) response {
	if !slices.Contains(s.tags, r.PathValue("id")) {
		return notFound()
	}
	return restfake.JSON(http.StatusOK, object{"tag": s.renderTag(r.PathValue("id"))})
}

// deleteTag untags every Droplet. The effect on a firewall is open; here it loses the tag for good.
func (s *Server) deleteTag(r request) response {
	if !slices.Contains(s.tags, r.PathValue("id")) {
		return notFound()
	}
	other := func(tag string) bool { return tag != r.PathValue("id") }
	s.tags = filter(s.tags, other)
	for _, d := range s.droplets {
		d.tags = filter(d.tags, other)
	}
	for _, f := range s.firewalls {
		f.Tags = filter(f.Tags, other)
	}
	return noContent()
}
