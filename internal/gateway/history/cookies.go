package history

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Cookies must be equal, because they choose a store, a language or an account. But load balancers and bot filters
// change theirs all the time, and no later run would send the same values with the same pages. So a cookie may differ
// once the site's own answers have shown that it is such a one.

const (
	// briefLifetime is the longest life of a cookie that is likely to have expired when a crawl is resumed.
	briefLifetime = time.Hour
	// enoughChanges is how often a site must replace a cookie before that may differ. A link that chooses a store
	// replaces a cookie too, but the crawl then fetches the same pages again, which sessions.go notices.
	enoughChanges = 3
)

// cookies has the pairs of a request, such as "store=north", sorted by name.
type cookies []string

// sessionID stands for a site and the cookies of a request. It is 0 if there are none.
type sessionID uint32

// cookieID stands for a site and the name of a cookie.
type cookieID uint32

// parseCookies takes the values of Cookie headers. net/http would drop a cookie whose value has a quote or is not
// ASCII, and two stores could then look alike.
func parseCookies(lines []string) (pairs cookies) {
	for _, line := range lines {
		for pair := range strings.SplitSeq(line, ";") {
			if pair = strings.TrimSpace(pair); pair != "" {
				pairs = append(pairs, pair)
			}
		}
	}
	// Of two cookies with one name, a site takes the first.
	slices.SortStableFunc(pairs, func(a, b string) int { return cmp.Compare(nameOf(a), nameOf(b)) })
	return pairs
}

func nameOf(pair string) string {
	name, _, _ := strings.Cut(pair, "=")
	return name
}

func (c cookies) String() string { return strings.Join(c, "; ") }

func (c cookies) sessionAt(site siteID) sessionID {
	if len(c) == 0 {
		return 0
	}
	return max(1, sessionID(site.hashWith(c.String())))
}

func (s siteID) hashWith(text string) uint32 {
	return shortHash(strconv.FormatUint(uint64(s), 10) + " " + text)
}

func (s siteID) cookie(name string) cookieID { return cookieID(s.hashWith(name)) }

func (c cookies) valueOf(name string) (_ string, isFound bool) {
	for _, pair := range c {
		if value, isNamed := strings.CutPrefix(pair, name+"="); isNamed {
			return strings.Trim(value, `"`), true
		}
	}
	return "", false
}

// areEndedBy reports whether a response deletes one of the cookies, as it does when a link logs the crawler out.
func (c cookies) areEndedBy(set []*http.Cookie, now time.Time) bool {
	return slices.ContainsFunc(set, func(cookie *http.Cookie) bool {
		_, wasSent := c.valueOf(cookie.Name)
		lifetime, isLimited := lifetimeOf(cookie, now)
		return wasSent && isLimited && lifetime <= 0
	})
}

// changesBy lists a cookie once if the response to r replaces it, and enoughChanges times if it is brief.
//
// A form or a redirect that sets a cookie is how a client logs in or chooses a store, so those show nothing.
func changesBy(r *Request, status int, set []*http.Cookie, now time.Time) (changes []cookieID) {
	isRedirect := status >= http.StatusMultipleChoices && status < http.StatusBadRequest
	if r.method != http.MethodGet || isRedirect {
		return nil
	}
	for _, cookie := range set {
		id := r.site.cookie(cookie.Name)
		sent, wasSent := r.cookies.valueOf(cookie.Name)
		lifetime, isLimited := lifetimeOf(cookie, now)
		switch {
		case isLimited && lifetime <= 0: // many sites delete their login's cookie on each page for a visitor
		case isLimited && lifetime <= briefLifetime:
			changes = append(changes, slices.Repeat([]cookieID{id}, enoughChanges)...)
		case wasSent && sent != cookie.Value:
			changes = append(changes, id)
		}
	}
	return changes
}

func lifetimeOf(c *http.Cookie, now time.Time) (_ time.Duration, isLimited bool) {
	if c.MaxAge != 0 {
		return time.Duration(c.MaxAge) * time.Second, true
	}
	return c.Expires.Sub(now), !c.Expires.IsZero()
}

// cookieChanges counts what changesBy has listed.
type cookieChanges map[cookieID]int

func (changes cookieChanges) mayDiffer(site siteID, name string) bool {
	return changes[site.cookie(name)] >= enoughChanges
}

// lasting returns the cookies that must be equal in any case.
func (changes cookieChanges) lasting(site siteID, all cookies) cookies {
	return slices.DeleteFunc(slices.Clone(all), func(pair string) bool { return changes.mayDiffer(site, nameOf(pair)) })
}
