package robots

import (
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

// ruleBytes is the size of a rule.
const ruleBytes = 16

// File is what a robots.txt says to one agent. It does not change. The zero value allows everything.
type File struct {
	patterns string // of all rules, in one allocation
	rules    []rule // the one that takes precedence first

	delaySeconds float64
	totalRefusal string
	isPage       bool
}

type rule struct {
	start, end int32 // in File.patterns
	line       int32
	allows     bool
}

func (f *File) pattern(r rule) string { return f.patterns[r.start:r.end] }

func (f *File) size() int { return len(f.patterns) + cap(f.rules)*ruleBytes + len(f.totalRefusal) }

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
func (f *File) HasDisallow() bool {
	return slices.ContainsFunc(f.rules, func(r rule) bool { return !r.allows })
}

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

func (f *File) judge(target string) (refusal string) {
	searched := 0
	for _, r := range f.rules {
		matches, hasSearched := match(f.pattern(r), target)
		switch {
		case matches && r.allows:
			return ""
		case matches:
			return f.quote(r)
		case hasSearched:
			searched += len(target)
		}
		if searched > maxSearched {
			return "too many rules with * to check a URL of this length"
		}
	}
	return ""
}

// match reports whether a pattern matches, and whether it had to search the target to tell.
//
// Taking the first occurrence of each literal leaves the most for the later ones, so nothing is tried twice.
func match(pattern, target string) (matches, hasSearched bool) {
	pattern, anchored := strings.CutSuffix(pattern, "$")
	literal, pattern, hasWildcard := strings.Cut(pattern, "*")
	rest, found := strings.CutPrefix(target, literal)
	if !found {
		return false, false
	}
	if !hasWildcard {
		return !anchored || rest == "", false
	}
	for hasWildcard {
		literal, pattern, hasWildcard = strings.Cut(pattern, "*")
		if anchored && !hasWildcard {
			return strings.HasSuffix(rest, literal), true
		}
		_, rest, found = strings.Cut(rest, literal)
		if !found {
			return false, true
		}
	}
	return true, true
}

func (f *File) quote(r rule) string {
	pattern := f.pattern(r)
	if len(pattern) > maxQuoted {
		pattern = pattern[:maxQuoted] + "..."
	}
	return fmt.Sprintf("line %d, Disallow: %s", r.line, pattern)
}

// findTotalRefusal looks for a rule that disallows everything, and that no Allow takes precedence over.
func (f *File) findTotalRefusal() string {
	for _, r := range f.rules {
		pattern := f.pattern(r)
		allowsPages := r.allows && strings.TrimSuffix(pattern, "$") != Path
		if allowsPages {
			return ""
		}
		if matchesEverything(pattern) {
			return f.quote(r)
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
