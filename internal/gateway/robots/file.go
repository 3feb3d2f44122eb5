package robots

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"
)

// MaxDelay is the longest Crawl-delay that is kept. A file is valid for no longer, so one that asks for more
// disallows everything. Shortening the delay would crawl faster than the site has allowed.
const MaxDelay = maxAge

// maxSearched limits the bytes that wildcards search for one spelling of a URL. Each rule searches the URL at most
// once, but 40,000 rules and a URL of 64 KiB would still take seconds. No real file and URL come near the limit.
const maxSearched = 32 << 20

// maxQuoted is how much of a pattern a refusal repeats.
const maxQuoted = 100

// File is what a robots.txt says to one agent. It does not change. The zero value allows everything.
type File struct {
	rules        packedRules // empty unless some pages are disallowed, and others are not
	delaySeconds float64
	totalRefusal string
	// fetchedAt is set if the file was fetched for another origin, to which this one redirects.
	fetchedAt   time.Time
	hasDisallow bool
	isPage      bool
}

func (f *File) size() int { return cap(f.rules) + len(f.totalRefusal) }

// Delay returns the Crawl-delay, or 0 if there is none or it is over MaxDelay.
func (f *File) Delay() time.Duration {
	if f.delaySeconds > MaxDelay.Seconds() {
		return 0
	}
	return time.Duration(f.delaySeconds * float64(time.Second))
}

// TotalRefusal names the line that disallows every page, or returns "" if some may be fetched.
func (f *File) TotalRefusal() string { return f.totalRefusal }

// HasDisallow reports whether any rule disallows a path.
func (f *File) HasDisallow() bool { return f.hasDisallow }

// IsPage reports whether the text was some other page, without any line of a robots.txt. Such a File allows everything.
func (f *File) IsPage() bool { return f.isPage }

// Refusal names the line that disallows a request, or returns "" if it is allowed. The result is printable ASCII.
//
// The gateway sends a path as the client wrote it, and servers differ on what /a/../b and //b are. So the path must be
// allowed both as it is written and as it resolves.
func (f *File) Refusal(pathAndQuery string) string {
	written := normalizeTarget(pathAndQuery)
	if written == Path {
		return ""
	}
	if f.totalRefusal != "" {
		return f.totalRefusal
	}
	if refusal := f.judge(written); refusal != "" {
		return refusal
	}
	if resolved := resolve(written); resolved != written {
		return f.judge(resolved)
	}
	return ""
}

func (f *File) judge(path string) (refusal string) {
	if len(f.rules) == 0 {
		return ""
	}
	target := []byte(path)
	decisive := precedence{allows: true}
	var quoted []byte // the beginning of its pattern
	searched := 0
	for pattern, p := range f.rules.all() {
		if !p.beats(decisive) {
			continue
		}
		matches, hasSearched := match(pattern, target)
		if matches {
			decisive = p
			quoted = append(quoted[:0], pattern[:min(len(pattern), maxQuoted+1)]...)
		}
		if hasSearched {
			searched += len(target)
		}
		if searched > maxSearched {
			return "too many rules with * to check a URL of this length"
		}
	}
	if decisive.allows {
		return ""
	}
	return quote(rule{pattern: string(quoted), line: decisive.line})
}

// match reports whether a pattern matches, and whether it had to search the target to tell.
//
// Taking the first occurrence of each literal leaves the most for the later ones, so nothing is tried twice.
func match(pattern, target []byte) (matches, hasSearched bool) {
	wildcard := []byte("*")
	pattern, anchored := bytes.CutSuffix(pattern, []byte("$"))
	literal, pattern, hasWildcard := bytes.Cut(pattern, wildcard)
	rest, found := bytes.CutPrefix(target, literal)
	if !found {
		return false, false
	}
	if !hasWildcard {
		return !anchored || len(rest) == 0, false
	}
	for hasWildcard {
		literal, pattern, hasWildcard = bytes.Cut(pattern, wildcard)
		if anchored && !hasWildcard {
			return bytes.HasSuffix(rest, literal), true
		}
		_, rest, found = bytes.Cut(rest, literal)
		if !found {
			return false, true
		}
	}
	return true, true
}

func quote(r rule) string {
	pattern := r.pattern
	if len(pattern) > maxQuoted {
		pattern = pattern[:maxQuoted] + "..."
	}
	return fmt.Sprintf("line %d, Disallow: %s", r.line, pattern)
}

// findTotalRefusal looks for a rule that disallows everything, and that no Allow takes precedence over. It sorts rules.
func findTotalRefusal(rules []rule) string {
	slices.SortFunc(rules, byPrecedence)
	for _, r := range rules {
		allowsPages := r.allows && strings.TrimSuffix(r.pattern, "$") != Path
		if allowsPages {
			return ""
		}
		if matchesEverything(r.pattern) {
			return quote(r)
		}
	}
	return ""
}

func matchesEverything(pattern string) bool {
	pattern, anchored := strings.CutSuffix(pattern, "$")
	if anchored && !strings.HasSuffix(pattern, "*") {
		return false
	}
	literals := strings.Trim(pattern, "*")
	return literals == "" || literals == "/"
}
