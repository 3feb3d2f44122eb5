package sitesapi

import (
	"slices"

	"github.com/egressfleet/egressfleet/api/internal/peers"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// maxSilentMarks bounds the cursor of a client that follows the requests through many rollouts. The gateways that
// have been silent for longest are forgotten first.
const maxSilentMarks = 64

// mergeRequests joins the lists that the gateways made for after and limit. It sets Items, Cursor, Missed and Since.
//
// A gateway that does not answer keeps its position, so its requests follow once it does. One that is no longer
// listed keeps it too, because a name may lose an address for a moment.
func mergeRequests(answers []peers.Answer[v1.GatewayRequestList], after cursor, limit int) v1.GatewayRequestList {
	merged := v1.GatewayRequestList{Items: []v1.GatewayRequest{}}
	following := len(after) > 0
	allAnswered := true
	var next cursor
	for _, answer := range answers {
		if answer.Err != nil {
			allAnswered = false
			continue
		}
		list := answer.Value
		if list.Since.After(merged.Since) {
			merged.Since = list.Since
		}
		for _, item := range list.Items {
			if len(answers) > 1 {
				item.Gateway = answer.Name
			}
			merged.Items = append(merged.Items, item)
		}
		own, _ := parseCursor(list.Cursor) // the caller has checked it
		next = append(next, mark{id: answer.ID, position: own.of(answer.ID)})
		if after.has(answer.ID) {
			merged.Missed = merged.Missed || list.Missed
		} else if following && len(list.Items) >= limit { // a new gateway has listed only its latest
			merged.Missed = true
		}
	}

	maxMarks := len(next) + maxSilentMarks
	for _, m := range after {
		if next.has(m.id) {
			continue
		}
		if allAnswered && !m.gone {
			m.gone = true
			merged.Missed = true // it took its last requests with it
		}
		if len(next) < maxMarks {
			next = append(next, m)
		}
	}
	merged.Cursor = next.String()

	slices.SortStableFunc(merged.Items, func(a, b v1.GatewayRequest) int { return a.At.Compare(b.At) })
	// The new cursor is past every item, so a follower would never see those that are cut.
	if !following && len(merged.Items) > limit {
		merged.Items = merged.Items[len(merged.Items)-limit:]
	}
	return merged
}
