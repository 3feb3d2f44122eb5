package page

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// countBadges is a list of statuses or rules with their counts, the most frequent first.
type countBadges struct {
	Items []countBadge
	More  int // how many are left out
}

type countBadge struct {
	Badge
	Count string
}

// statusBadges returns the most frequent statuses of t's responses.
func statusBadges(t v1.Traffic, limit int) (badges countBadges) {
	statuses := mostFrequentFirst(t.Statuses)
	for _, status := range statuses[:min(limit, len(statuses))] {
		badge := Badge{status, statusTone(status)}
		badges.Items = append(badges.Items, countBadge{badge, humanize.Comma(t.Statuses[status])})
	}
	badges.More = len(statuses) - len(badges.Items)
	return badges
}

// refusalBadges returns the rules that have refused requests.
func refusalBadges(t v1.Traffic) (badges countBadges) {
	for _, rule := range mostFrequentFirst(t.Refusals) {
		badge := Badge{string(rule), Warn}
		badges.Items = append(badges.Items, countBadge{badge, humanize.Comma(t.Refusals[rule])})
	}
	return badges
}

func mostFrequentFirst[K ~string](counts map[K]int64) []K {
	return slices.SortedFunc(maps.Keys(counts), func(a, b K) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
}

func statusTone(status string) Tone {
	code, _ := strconv.Atoi(status) // 0 for the entry that sums up rare statuses
	switch code / 100 {
	case 2:
		return Good
	case 4:
		return Warn
	case 5:
		return Bad
	default:
		return Off
	}
}
