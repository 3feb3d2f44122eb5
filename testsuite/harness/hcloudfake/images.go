package hcloudfake

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

// image is a system image, which exists once for each architecture, or a snapshot, which has no name.
type image struct {
	id                 int64
	name, architecture string
}

var images = []image{
	{1, "ubuntu-24.04", x86}, {2, "ubuntu-24.04", arm}, {3, "debian-12", x86}, {4, "debian-12", arm}, {4711, "", x86},
}

// reference returns what a request calls the image.
func (i image) reference() string { return cmp.Or(i.name, strconv.FormatInt(i.id, 10)) }

// imageProblem says why a server of an architecture cannot have the image, or returns "".
func (s *Server) imageProblem(reference, architecture string) string {
	end, deprecated := s.deprecatedImages[reference]
	found := slices.DeleteFunc(slices.Clone(images), func(i image) bool { return i.reference() != reference })
	switch {
	case len(found) == 0, deprecated && !s.opts.Now().Before(end):
		return "unknown image"
	case !slices.ContainsFunc(found, func(i image) bool { return i.architecture == architecture }):
		return "image has the wrong architecture"
	}
	return ""
}

func (s *Server) renderImage(i image) object {
	ends := deprecation(s.deprecatedImages[i.reference()])
	rendered := object{
		"id": i.id, "name": i.name, "type": "system", "architecture": i.architecture, "status": "available",
		"description": i.reference(), "created": restfake.Timestamp(time.Unix(0, 0)), "created_from": nil, "bound_to": nil,
		"deleted": nil, "deprecated": ends["announced"], "deprecation": ends, "disk_size": 5, "image_size": nil,
		"labels": object{}, "os_flavor": "unknown", "os_version": nil, "protection": object{"delete": false},
	}
	if i.name == "" {
		rendered["name"], rendered["type"] = nil, "snapshot"
	}
	return rendered
}

func (s *Server) listImages(r request) response {
	query := r.URL.Query()
	var found []object
	for _, i := range images {
		_, deprecated := s.deprecatedImages[i.reference()]
		hidden := deprecated && query.Get("include_deprecated") != "true"
		fits := !query.Has("architecture") || slices.Contains(query["architecture"], i.architecture)
		if matches(r, i.name, nil) && fits && !hidden {
			found = append(found, s.renderImage(i))
		}
	}
	return list(s, r, "images", found)
}

func (s *Server) getImage(r request) response {
	for _, i := range images {
		if i.id == r.ID() {
			return restfake.JSON(http.StatusOK, object{"image": s.renderImage(i)})
		}
	}
	return notFound("image")
}
