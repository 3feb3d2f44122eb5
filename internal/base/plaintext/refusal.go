package plaintext

import (
	"encoding/base64"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var (
	markup = regexp.MustCompile(`(?is)<(head|script|style)\b.*?(</(head|script|style)>|$)|<[^>]*>`)
	word   = regexp.MustCompile(`[\pL\pN]+`)
)

// Refusal returns a short line from the body with which a service has refused a request for a secret URL.
//
// The body may quote any part of the URL, and may have escaped it, changed its case or cut it short. Searching for the
// URL would miss those, so each word is hidden that could come from it.
func Refusal(body io.Reader, secret *url.URL) string {
	const maxBytes, maxRunes = 4 << 10, 160
	text, _ := io.ReadAll(io.LimitReader(body, maxBytes))
	secretWords := wordsOf(secret)
	line := PrintableLine(markup.ReplaceAllString(string(text), " "))
	line = word.ReplaceAllStringFunc(line, func(w string) string {
		if slices.ContainsFunc(secretWords, func(s string) bool { return reveals(strings.ToLower(w), s) }) {
			return "***"
		}
		return w
	})
	return TruncateRunes(line, maxRunes)
}

// queryName matches the "token=" of "token=SECRET", which a reason such as "invalid_token" may well have.
var queryName = regexp.MustCompile(`(^|&)[a-z_]{1,12}=\b`)

// wordsOf returns the words of u in lower case, as they are sent and as a server decodes them.
func wordsOf(u *url.URL) []string {
	query := queryName.ReplaceAllString(u.RawQuery, " ")
	decoded, _ := url.QueryUnescape(query)
	parts := []string{u.Host, u.Path, u.EscapedPath(), query, decoded}
	if u.User != nil {
		password, _ := u.User.Password()
		login := u.User.Username() + ":" + password
		parts = append(parts, login, base64.StdEncoding.EncodeToString([]byte(login)))
	}
	return word.FindAllString(strings.ToLower(strings.Join(parts, " ")), -1)
}

// reveals reports whether w has the secret word, or a long piece of it. A very short one is in many words by chance.
func reveals(w, secret string) bool {
	const veryShort, longPiece = 3, 8
	if len(secret) <= veryShort {
		return w == secret
	}
	n := min(len(secret), longPiece)
	for start := range len(secret) - n + 1 {
		if strings.Contains(w, secret[start:start+n]) {
			return true
		}
	}
	return false
}
