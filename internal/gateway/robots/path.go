package robots

import (
	"strconv"
	"strings"
)

// Path is where a site keeps the file.
const Path = "/robots.txt"

const (
	upperHex = "0123456789ABCDEF"
	// delimiters mean something else to a site than their escapes do, so the two stay different.
	delimiters = "/?&=+;"
	// punctuation equals its escapes, as letters and digits do. Clients differ on which of it they escape: curl sends
	// "[" as it is, and Python's requests as %5B. "*" and "$" are left out, because a rule can name them only by their
	// escapes (RFC 9309, section 2.2.3).
	punctuation = "-._~:[]@!'(),"
)

// normalize gives all spellings of a part of a URL the same one (RFC 9309, section 2.2.2).
func normalize(text string) string {
	var out strings.Builder
	out.Grow(len(text))
	for i := 0; i < len(text); i++ {
		c, wasEscaped := unescape(text[i:])
		if wasEscaped {
			i += 2
		}
		isDelimiter := !wasEscaped && strings.IndexByte(delimiters, c) >= 0
		if equalsItsEscape(c) || isDelimiter {
			out.WriteByte(c)
		} else {
			out.Write([]byte{'%', upperHex[c>>4], upperHex[c&0xF]})
		}
	}
	return out.String()
}

// unescape returns the first byte that text stands for.
func unescape(text string) (c byte, wasEscaped bool) {
	if text[0] != '%' || len(text) < len("%00") {
		return text[0], false
	}
	value, err := strconv.ParseUint(text[1:3], 16, 8)
	if err != nil {
		return text[0], false
	}
	return byte(value), true
}

func isLetter(c byte) bool { return ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') }

func equalsItsEscape(c byte) bool {
	return isLetter(c) || ('0' <= c && c <= '9') || strings.IndexByte(punctuation, c) >= 0
}

// normalizeTarget returns the path and query of a request as rules see them.
func normalizeTarget(pathAndQuery string) string {
	pathAndQuery, _, _ = strings.Cut(pathAndQuery, "#")
	if !strings.HasPrefix(pathAndQuery, "/") {
		pathAndQuery = "/" + pathAndQuery
	}
	return normalize(pathAndQuery)
}

// normalizePattern returns a rule's pattern in which each "*" is a wildcard, and "$" is the end.
func normalizePattern(pattern string) string {
	pattern, anchored := strings.CutSuffix(pattern, "$")
	literals := strings.Split(pattern, "*")
	for i, literal := range literals {
		literals[i] = normalize(literal)
	}
	pattern = strings.Join(literals, "*")
	if anchored {
		pattern += "$"
	}
	return pattern
}

// resolve returns a normalised target as most servers read it: without ".", ".." and repeated slashes in its path.
func resolve(target string) string {
	path, _, _ := strings.Cut(target, "?")
	if !strings.Contains(path, "//") && !strings.Contains(path, "/.") {
		return target
	}
	var kept []string
	var isDirectory bool
	for segment := range strings.SplitSeq(path, "/") {
		isDirectory = true
		switch segment {
		case "", ".":
		case "..":
			kept = kept[:max(len(kept)-1, 0)]
		default:
			kept = append(kept, segment)
			isDirectory = false
		}
	}
	if isDirectory {
		kept = append(kept, "")
	}
	return "/" + strings.Join(kept, "/") + target[len(path):]
}

// IsFile reports whether a request is for robots.txt itself, which is always allowed.
func IsFile(pathAndQuery string) bool { return normalizeTarget(pathAndQuery) == Path }
