package adoption

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/providers"
)

// PageSize is the most keys that RollCall returns. They take 220 kB, which is below Temporal's
// payload warning at 256 KiB.
const PageSize = 20_000

// RollCall returns a provider's claim keys, which are short hashes of each instance's owner and
// UID. A proxy has one instance, so a key that two providers list is a conflict.
//
// The keys are sorted and greater than after. A full page means that more may follow.
func (a *Activities) RollCall(ctx context.Context, provider, after string) ([]string, error) {
	list := func(ctx context.Context, p providers.Provider) ([]string, error) {
		all, err := invoke.List(ctx, provider, p)
		var keys []string
		for _, i := range all.Instances {
			if i.Installation == a.Instances.Installation && !i.Deleting {
				keys = append(keys, claimKeys(i)...)
			}
		}
		return pageAfter(keys, after), err
	}
	return invoke.Provider(ctx, a.Instances.Lookup, provider, list)
}

// pageAfter sorts keys in place and returns the page that follows after.
func pageAfter(keys []string, after string) []string {
	slices.Sort(keys)
	keys = slices.Compact(keys)
	from, found := slices.BinarySearch(keys, after)
	if found {
		from++
	}
	return keys[from:min(len(keys), from+PageSize)]
}

// claimKeys hashes an instance's owner and UID, skipping empty ones.
func claimKeys(i providers.Instance) (claims []string) {
	for _, mark := range [][2]string{{"owner", i.Owner}, {"uid", i.UID}} {
		if mark[1] == "" {
			continue
		}
		const keyBytes = 6 // about a one in a million chance of a collision among 10,000 instances
		sum := sha256.Sum256([]byte(mark[0] + "=" + mark[1]))
		claims = append(claims, base64.RawURLEncoding.EncodeToString(sum[:keyBytes]))
	}
	return claims
}

// countClaims counts the uses of each claim key, ignoring instances that are being deleted.
func countClaims(all []providers.Instance, installation string, contested []string) map[string]int {
	claims := map[string]int{}
	for _, c := range contested {
		claims[c]++
	}
	for _, i := range all {
		if i.Installation != installation || i.Deleting {
			continue
		}
		for _, c := range claimKeys(i) {
			claims[c]++
		}
	}
	return claims
}

// describeConflict returns "" unless another instance has the same owner or UID.
func describeConflict(i providers.Instance, claims map[string]int) string {
	if !slices.ContainsFunc(claimKeys(i), func(c string) bool { return claims[c] > 1 }) {
		return ""
	}
	return fmt.Sprintf("another instance also has owner %s or UID %s; "+
		"delete the unwanted one at its backend", i.Owner, i.UID)
}
