package sitestats

import "github.com/egressfleet/egressfleet/internal/base/lru"

const (
	// A Table has rows for one in rowShare of the sites that a gateway remembers, but for at least minSites.
	rowShare, minSites = 5, 1_000
	// pairsPerSite limits the pairs of a site and an exit while the sites are at their limit. A crawl of a few sites
	// through many exits may still have maxSiteExits.
	pairsPerSite = maxSiteExits / maxSites
)

// SetMaxSites fits t to a gateway that remembers so many sites. In a broad crawl, a full Table and the copy that is
// saved would take half of a small gateway's heap. Rows beyond the limit go only as new traffic arrives.
func (t *Table) SetMaxSites(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.siteLimit = min(max(n/rowShare, minSites), maxSites)
}

// trim follows a change that may have added a site and a pair. It needs the lock.
func (t *Table) trim() {
	if t.sites.Len() < t.siteLimit {
		return
	}
	shrink(t.sites, t.siteLimit)
	shrink(t.siteExits, pairsPerSite*t.siteLimit)
}

// shrink removes one row more than a change can add, at most.
func shrink(rows *lru.Cache[key, *row], limit int) {
	for range min(rows.Len()-limit, 2) {
		rows.RemoveOldest()
	}
}
