package runlink

import (
	"cmp"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Results returns what l adds to the requests of a crawl, and to those that the fleet itself has lost.
func (l Loss) Results() v1.Losses {
	switch l.Cause {
	case LostToRule, LostAsPrivate: // they were never to be sent, and must not make the other losses look few
		return v1.Losses{}
	case LostToRate, LostToAssetRate, LostToCrawlDelay, LostToPause, LostToResponseTime, LostToConnectionLimit:
		return v1.Losses{Requests: l.Count, InQueue: l.Count}
	case LostWithoutExit:
		return v1.Losses{Requests: l.Count, WithoutExit: l.Count}
	default:
		return v1.Losses{Requests: l.Count}
	}
}

// IsInQueue reports whether a wait for the site's limits, or for room in the gateway, has cost the requests.
func (l Loss) IsInQueue() bool {
	one := Loss{Cause: cmp.Or(l.LateAfter, l.Cause), Count: 1}
	return one.Results().InQueue > 0
}
