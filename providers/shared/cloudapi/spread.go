package cloudapi

import (
	"hash/crc32"
	"slices"
)

// Spread returns a copy of locations in the order to try them. A hash of the instance's name
// selects the first, which spreads a Pool over them and keeps the order for a retry.
func Spread(name string, locations []string) []string {
	if len(locations) == 0 {
		return nil
	}
	first := int(crc32.ChecksumIEEE([]byte(name))>>1) % len(locations)
	return slices.Concat(locations[first:], locations[:first])
}
