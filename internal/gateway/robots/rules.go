package robots

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"strings"
)

// rule is an Allow or a Disallow.
type rule struct {
	pattern string
	line    int32
	allows  bool
}

// precedence orders the rules that match a URL: the longer pattern decides, and then Allow (RFC 9309, section 2.2.2).
// Of equal rules, the first is the one to quote.
type precedence struct {
	length int
	line   int32
	allows bool
}

func (r rule) precedence() precedence {
	return precedence{length: len(r.pattern), line: r.line, allows: r.allows}
}

func (p precedence) beats(other precedence) bool {
	switch {
	case p.length != other.length:
		return p.length > other.length
	case p.allows != other.allows:
		return p.allows
	default:
		return p.line < other.line
	}
}

// packedRules holds rules in little memory, because a broad crawl keeps those of 100,000 files.
//
// The rules are sorted by their patterns, so that each begins much like the one before it. A rule is stored as three
// varints, followed by the rest of its pattern: the length of that common beginning, the length of the rest, and twice
// its line, plus one for Allow.
type packedRules []byte

// pack reorders rules. Of those with the same pattern, it keeps the one that decides.
func pack(rules []rule) packedRules {
	slices.SortFunc(rules, func(a, b rule) int {
		return cmp.Or(strings.Compare(a.pattern, b.pattern), byPrecedence(a, b))
	})
	rules = slices.CompactFunc(rules, func(a, b rule) bool { return a.pattern == b.pattern })
	var packed []byte
	previous := ""
	for _, r := range rules {
		common := 0
		for common < len(previous) && common < len(r.pattern) && previous[common] == r.pattern[common] {
			common++
		}
		lineAndKind := 2 * int(r.line)
		if r.allows {
			lineAndKind++
		}
		for _, n := range []int{common, len(r.pattern) - common, lineAndKind} {
			packed = binary.AppendUvarint(packed, uint64(n)) //nolint:gosec // none is negative
		}
		packed = append(packed, r.pattern[common:]...)
		previous = r.pattern
	}
	return slices.Clone(packed) // without the room to grow
}

func byPrecedence(a, b rule) int {
	switch {
	case a.precedence().beats(b.precedence()):
		return -1
	case b.precedence().beats(a.precedence()):
		return 1
	default:
		return 0
	}
}

// all yields each rule's pattern, which is valid until the next one.
func (packed packedRules) all() iter.Seq2[[]byte, precedence] {
	return func(yield func([]byte, precedence) bool) {
		rest := packed
		next := func() int {
			n, size := binary.Uvarint(rest)
			rest = rest[size:]
			return int(n) //nolint:gosec // pack has written an int
		}
		var pattern []byte
		for len(rest) > 0 {
			common := next()
			length := next()
			lineAndKind := next()
			pattern = append(pattern[:common], rest[:length]...)
			rest = rest[length:]
			line := int32(lineAndKind / 2) //nolint:gosec // pack has written an int32
			p := precedence{length: len(pattern), line: line, allows: lineAndKind%2 == 1}
			if !yield(pattern, p) {
				return
			}
		}
	}
}
