package budget

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// maxSize is the largest budget and the largest valid count.
const maxSize = 1e18

type unit struct {
	name  string
	bytes int64
}

// units lists the largest first. Of two with one size, formatSize uses the first.
var units = []unit{
	{"PiB", 1 << 50}, {"PB", 1e15}, {"TiB", 1 << 40}, {"TB", 1e12}, {"GiB", 1 << 30}, {"GB", 1e9},
	{"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10}, {"kB", 1e3}, {"KB", 1e3}, {"B", 1},
}

var sizePattern = regexp.MustCompile(`^([0-9]{1,30}(?:\.[0-9]{1,30})?)\p{Zs}*([A-Za-z]*)$`)

// parseSize reads a size such as 500GB or 1.5 TiB. Its error continues a sentence that begins with the text.
//
// A unit is never guessed. Programs disagree on whether 500G is decimal, and vendors write Gb for bits.
func parseSize(text string) (int64, error) {
	parts := sizePattern.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil {
		return 0, errors.New("is not a size; write a positive number and a unit, such as 500GB or 1.5TB")
	}
	number := parts[1]
	name := parts[2]
	amount, _ := new(big.Rat).SetString(number) // the pattern allows only decimal numbers
	if amount.Sign() == 0 {
		return 0, errors.New("would allow no traffic; write a size such as 500GB, or remove the budget for no limit")
	}
	i := slices.IndexFunc(units, func(u unit) bool { return u.name == name })
	if i < 0 {
		return 0, unitError(number, name)
	}
	amount.Mul(amount, big.NewRat(units[i].bytes, 1))
	size := new(big.Int).Quo(amount.Num(), amount.Denom())
	if size.Sign() == 0 || size.Cmp(big.NewInt(maxSize)) > 0 {
		return 0, errors.New("is out of range; use 1B to 1000PB")
	}
	return size.Int64(), nil
}

func unitError(number, name string) error {
	if name == "" {
		return fmt.Errorf("has no unit; write %[1]sGB, %[1]sMB or %[1]sB", number)
	}
	for _, u := range units {
		switch {
		case strings.EqualFold(u.name, name) && strings.HasSuffix(name, "b"):
			return fmt.Errorf("could mean bits; write %s%s for bytes", number, u.name)
		case strings.EqualFold(u.name, name), strings.EqualFold(u.name, name+"B"):
			return fmt.Errorf("has an unclear unit; write %s%s (GB is 10^9 bytes, and GiB is 2^30)", number, u.name)
		}
	}
	return errors.New("has an unknown unit; use B, kB, MB, GB, TB or PB, or KiB, MiB, GiB, TiB or PiB")
}

// formatSize returns the shortest text that parseSize reads as exactly size, with up to two decimals.
func formatSize(size int64) string {
	shortest := strconv.FormatInt(size, 10) + "B"
	for _, u := range slices.Backward(units) {
		number := big.NewRat(size, u.bytes)
		decimals, exact := number.FloatPrec()
		if size < u.bytes || !exact || decimals > 2 {
			continue
		}
		if text := number.FloatString(decimals) + u.name; len(text) <= len(shortest) {
			shortest = text
		}
	}
	return shortest
}
