package dofake

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

// The catalogue is a sample. Which region has which size is made up.

type region struct {
	slug, name string
	available  bool
}

var regions = []region{
	{"nyc1", "New York 1", true},
	{"nyc3", "New York 3", true},
	{"sfo3", "San Francisco 3", true},
	{"ams3", "Amsterdam 3", true},
	{"fra1", "Frankfurt 1", true},
	{"ams2", "Amsterdam 2", false},
}

type size struct {
	slug                      string
	memory, disk              int
	transfer, monthly, hourly float64
	regions                   []string
}

var sizes = []size{
	{"s-1vcpu-512mb-10gb", 512, 10, 0.5, 4, 0.00595, []string{"nyc1", "sfo3", "ams3", "fra1"}},
	{"s-1vcpu-1gb", 1024, 25, 1, 6, 0.00893, []string{"nyc1", "nyc3", "sfo3", "ams3", "fra1"}},
	{"s-1vcpu-2gb", 2048, 50, 2, 12, 0.01786, []string{"nyc1", "nyc3", "sfo3", "ams3", "fra1"}},
}

type image struct {
	id                 int64
	slug, distribution string
	minDisk            int
}

var images = []image{
	{101, "ubuntu-24-04-x64", "Ubuntu", 7},
	{102, "debian-13-x64", "Debian", 7},
	{103, "", "Ubuntu", 25}, // a snapshot, which is too large for the smallest size
}

// first returns the first item that matches, or the zero value.
func first[T any](items []T, match func(T) bool) (item T) {
	if i := slices.IndexFunc(items, match); i >= 0 {
		item = items[i]
	}
	return item
}

func regionOf(slug string) region {
	return first(regions, func(r region) bool { return r.slug == slug })
}

func sizeOf(slug string) size { return first(sizes, func(z size) bool { return z.slug == slug }) }

func imageOf(ref Ref) image {
	return first(images, func(i image) bool { return ref != "" && ref == Ref(i.slug) || ref == Ref(fmt.Sprint(i.id)) })
}

// offers reports whether a size can be created in a region. It is open how a region that is sold out
// looks; here it lists no sizes.
func (s *Server) offers(z size, region string) bool {
	return slices.Contains(z.regions, region) && !s.soldOut[region]
}

func (s *Server) placementProblem(spec Spec) string {
	switch z, r := sizeOf(spec.Size), regionOf(spec.Region); {
	case z.slug == "":
		return "You specified an invalid size for Droplet creation."
	case r.slug == "":
		return "You specified an invalid region for Droplet creation."
	case !r.available:
		return r.slug + " is unavailable."
	case !s.offers(z, r.slug):
		return "Size is not available in this region."
	case imageOf(spec.Image).minDisk > z.disk:
		return "Cannot create a droplet with a smaller disk than the image."
	}
	return ""
}

func (s *Server) renderRegion(r region) object {
	offered := []string{}
	for _, z := range sizes {
		if s.offers(z, r.slug) {
			offered = append(offered, z.slug)
		}
	}
	return object{
		"slug": r.slug, "name": r.name, "available": r.available, "sizes": offered, "features": []string{"metadata"},
	}
}

func (s *Server) renderSize(z size) object {
	return object{
		"slug": z.slug, "memory": z.memory, "vcpus": 1, "disk": z.disk, "transfer": z.transfer, "available": true,
		"price_monthly": z.monthly, "price_hourly": z.hourly, "description": "Basic",
		"regions": filter(z.regions, func(region string) bool { return s.offers(z, region) }),
	}
}

func (i image) render() object {
	var slugs []string
	for _, r := range regions {
		slugs = append(slugs, r.slug)
	}
	rendered := object{
		"id": i.id, "name": i.distribution, "distribution": i.distribution, "slug": i.slug, "type": "base", "public": true,
		"regions": slugs, "min_disk_size": i.minDisk, "status": "available", "created_at": "2026-01-01T00:00:00Z",
	}
	if i.slug == "" {
		rendered["slug"], rendered["type"], rendered["public"] = nil, "snapshot", false
	}
	return rendered
}

func (s *Server) listRegions(r request) response { return list(r, "regions", regions, s.renderRegion) }

func (s *Server) listSizes(r request) response { return list(r, "sizes", sizes, s.renderSize) }

func getImage(r request) response {
	i := imageOf(Ref(r.PathValue("id")))
	if i.id == 0 {
		return notFound()
	}
	return restfake.JSON(http.StatusOK, object{"image": i.render()})
}

func (s *Server) getAccount(request) response {
	return restfake.JSON(http.StatusOK, object{"account": object{
		"droplet_limit": s.limit, "floating_ip_limit": 3, "email": "owner@example.com", "email_verified": true,
		"uuid": "00000000-0000-4000-8000-000000000001", "status": s.status, "status_message": s.statusText,
	}})
}
