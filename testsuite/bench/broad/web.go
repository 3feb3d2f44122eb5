package broad

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/bench/folder"
)

const (
	seed         = 94
	pagesPerHost = 3
	// seller is the host to which every parked domain redirects.
	seller = "seller.test"
	// privatePath is disallowed by every robots.txt.
	privatePath = "/private/"
	// ruleSpacing follows from the built-in rate.
	ruleSpacing = time.Second
)

// kind is how a host behaves.
type kind int

const (
	healthy kind = iota
	unknownName
	refusing
	silent
	badCertificate // healthy, if it has no HTTPS
	limiting       // answers its second page with one 429
	movedToWWW
	parked
)

// percentOf has the share of each kind. The rest is healthy.
var percentOf = [...]int{
	unknownName: 6, refusing: 2, silent: 1, badCertificate: 1, limiting: 2, movedToWWW: 10, parked: 2,
}

// web is a seeded set of hosts, each of which is a site of its own.
type web struct {
	Hosts        int
	HTTPSPercent int
}

// host is one host of a web, with its www.
type host struct {
	name       string
	kind       kind
	hasHTTPS   bool
	hasRobots  bool
	crawlDelay time.Duration
	// hasPrivatePage puts its last page below privatePath.
	hasPrivatePage bool
	random         *rand.Rand // for its robots.txt
}

func (w web) host(number int) host {
	random := rand.New(rand.NewPCG(seed, uint64(number))) //nolint:gosec // it must be repeatable
	h := host{name: "site" + strconv.Itoa(number) + ".test", random: random}
	draw := random.IntN(100)
	for k, percent := range percentOf {
		if draw < percent {
			h.kind = kind(k)
			break
		}
		draw -= percent
	}
	h.hasHTTPS = random.IntN(100) < w.HTTPSPercent
	if h.kind == badCertificate && !h.hasHTTPS {
		h.kind = healthy
	}
	h.hasRobots = random.IntN(100) < 85
	h.hasPrivatePage = random.IntN(100) < 10
	if random.IntN(100) < 3 && h.hasRobots {
		h.crawlDelay = 2 * time.Second
	}
	return h
}

// hostNamed returns the host that has a name, with or without www.
func (w web) hostNamed(name string) host {
	if name == seller {
		return host{name: seller, hasHTTPS: true, hasRobots: true, random: w.host(0).random}
	}
	digits := strings.TrimSuffix(strings.TrimPrefix(siteOf(name), "site"), ".test")
	number, err := strconv.Atoi(digits)
	if err != nil {
		return host{kind: unknownName}
	}
	return w.host(number)
}

func siteOf(name string) string { return strings.TrimPrefix(name, "www.") }

// offers reports whether a polite crawler can get a page.
func (h host) offers(page int) bool { return !h.isDead() && !h.forbids(h.path(page)) }

func (h host) isDead() bool {
	return h.kind == unknownName || h.kind == refusing || h.kind == silent || h.kind == badCertificate
}

func (w web) deadHosts() (count int) {
	for number := range w.Hosts {
		if w.host(number).isDead() {
			count++
		}
	}
	return count
}

// forbids reports whether robots.txt disallows a path. A parked domain has the seller's.
func (h host) forbids(path string) bool {
	return strings.HasPrefix(path, privatePath) && (h.hasRobots || h.kind == parked)
}

func (h host) scheme() string {
	if h.hasHTTPS {
		return "https"
	}
	return "http"
}

// page returns the URL of a page, which counts from 0.
func (h host) page(number int) string { return h.scheme() + "://" + h.name + h.path(number) }

func (h host) path(page int) string {
	if h.hasPrivatePage && page == pagesPerHost-1 {
		return privatePath + strconv.Itoa(page)
	}
	return "/" + strconv.Itoa(page)
}

var pathWords = strings.Fields(`account admin api archive article assets blog cart catalog category checkout comments
	compare content customer download feed filter forum gallery images includes login media member modules news order
	plugins print product profile register review search session shop sort static tag themes user wishlist`)

// robots returns the host's robots.txt. Most are short. A tenth have some kilobytes, and one in a hundred has tens of
// them. No two are the same.
func (h host) robots() string {
	rules := 1 + h.random.IntN(12)
	switch draw := h.random.IntN(100); {
	case draw == 0:
		rules = 500 + h.random.IntN(1500)
	case draw <= 10:
		rules = 40 + h.random.IntN(160)
	}
	var text strings.Builder
	word := func() string { return pathWords[h.random.IntN(len(pathWords))] }
	writeGroup := func(agent string, rules int) {
		fmt.Fprintf(&text, "\nUser-agent: %s\n", agent)
		for range rules {
			ending := [...]string{"/", "*", ".php", "?*sort=", "$"}[h.random.IntN(5)]
			fmt.Fprintf(&text, "Disallow: /%s/%s-%d%s\n", word(), word(), h.random.IntN(1000), ending)
		}
	}
	fmt.Fprintf(&text, "# robots.txt of %s\nSitemap: %s://%s/sitemap.xml\n", h.name, h.scheme(), h.name)
	for other := range h.random.IntN(4) {
		writeGroup(fmt.Sprint("OtherBot", other), rules/2+1)
	}
	// The last group is the one that applies.
	writeGroup([...]string{"*", "*", "*", folder.Agent}[h.random.IntN(4)], rules)
	fmt.Fprintf(&text, "Disallow: %s\n", privatePath)
	if h.crawlDelay > 0 {
		fmt.Fprintf(&text, "Crawl-delay: %.0f\n", h.crawlDelay.Seconds())
	}
	return text.String()
}
