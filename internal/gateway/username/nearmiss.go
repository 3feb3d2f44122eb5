package username

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// This file recognises user names that were meant to select exits but are misspelt. Served as they
// are, most would silently select every exit.

var (
	userNameKeys = []string{"pool", "namespace", "provider", "region", "session"}
	keyPattern   = "(" + strings.Join(userNameKeys, "|") + ")"
	// vendorKeys start user names for proxy vendors, and have no meaning here.
	vendorKeys = []string{"country", "city", "zone", "sessid"}

	// leadingKey matches "pool", "Pool_shop" and "pool shop", but not "poolside" or "pool@example.com".
	leadingKey = regexp.MustCompile(`(?i)^[^\pL\pN]*` + keyPattern + `(?:$|[^\pL\pN@])`)
	// assignment matches "country=de", but not the padding of base64.
	assignment = regexp.MustCompile(`=[^=]`)
	// separatedKey matches a pair that follows something other than a comma, as in "shop;session-1".
	separatedKey = regexp.MustCompile(`(?i)(?:[;:&|+\s]|%2C)` + keyPattern + `[-=_:.]`)
	// joinedKey matches a pair in the vendors' syntax, as in "shop-session-1". It may also be part of a name.
	joinedKey = regexp.MustCompile(`(?i)[-_./]` + keyPattern + `[-=_:.]`)
	// misspeltIntercept matches a pair such as "TLS_intercept", or a value that ends in "-tls-intercept".
	misspeltIntercept = regexp.MustCompile(`(?i)(?:^|[^\pL\pN]|%2C)tls[^\pL\pN]?intercept`)
	countryCode       = regexp.MustCompile(`^[A-Za-z]{2}$`)
	// accountName matches the names of system accounts, including those in a Windows domain.
	accountName = regexp.MustCompile(`^[\pL\pN_][\pL\pN_.@$\\' -]*$`)
)

var errMisspeltIntercept = errors.New(
	"user name: write " + InterceptWord + " in lower case, after a comma, as in pool-NAME," + InterceptWord)

// findKey returns the key that pattern finds in text, or "".
func findKey(pattern *regexp.Regexp, text string) string {
	if match := pattern.FindStringSubmatch(text); match != nil {
		return strings.ToLower(match[1])
	}
	return ""
}

// checkPlainName refuses a name without a dash that is not an ordinary word.
func checkPlainName(name string) error {
	isWord := !strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsNumber(r) })
	if isWord && !slices.ContainsFunc(userNameKeys, func(key string) bool { return strings.EqualFold(key, name) }) {
		return nil // the usual case, without the cost of the patterns
	}
	if findKey(leadingKey, name) != "" || findKey(separatedKey, name) != "" || assignment.MatchString(name) {
		return unknownKey(name, 1)
	}
	return nil
}

func unknownKey(pair string, position int) error {
	key := findKey(leadingKey, pair)
	switch {
	case misspeltIntercept.MatchString(pair):
		return errMisspeltIntercept
	case key == "":
		return fmt.Errorf("user name: unknown key in pair %d; %s, as in pool-NAME,session-ID", position, userNameHelp)
	case strings.EqualFold(key, pair):
		return missingValue(key)
	default:
		return fmt.Errorf("user name: pair %d is misspelt; write %s-NAME, in lower case and with a dash", position, key)
	}
}

// missingValue mentions the colon because "pool:shop" arrives as the name "pool" (RFC 7617, section 2).
func missingValue(key string) error {
	return fmt.Errorf("user name: %s has no value; write %[1]s-NAME, since a colon starts the password", key)
}

// ColonHint returns the likely fix for a refused login such as "pool:shop:TOKEN", or "".
func ColonHint(user string) string {
	key := strings.ToLower(user[strings.LastIndexByte(user, ',')+1:])
	if !slices.Contains(userNameKeys, key) {
		return ""
	}
	return fmt.Sprintf("write %s-NAME in the user name, since a colon starts the password", key)
}

// NoMatchHint returns the likely reason why a selector has matched nothing, or "". A name such as
// "pool-shop-session-1" may be that of a real Pool, so it cannot be refused any earlier.
func NoMatchHint(selector proxyselector.Selector) string {
	for _, key := range userNameKeys {
		value := selectorField(&selector, key)
		if value == nil {
			continue
		}
		if misspeltIntercept.MatchString(*value) {
			return errMisspeltIntercept.Error()
		}
		if next := findKey(joinedKey, *value); next != "" {
			return missingComma(key, next)
		}
	}
	return ""
}

func checkSeparators(key, value string) error {
	if next := findKey(separatedKey, value); next != "" {
		return errors.New(missingComma(key, next))
	}
	return nil
}

func missingComma(key, next string) string {
	return fmt.Sprintf("user name: separate pairs with a comma, as in %s-NAME,%s-NAME", key, next)
}

// CheckInterceptWord refuses a text such as "tls_intercept" or "session-1-tls-intercept". Both are valid,
// but with a CA they are far more likely to be mistakes. In a selector, the word just matches nothing.
func (n Name) CheckInterceptWord(text string) error {
	freeText := n.Session
	if n == (Name{}) {
		freeText = text
	}
	if !n.Intercept && misspeltIntercept.MatchString(freeText) {
		return errMisspeltIntercept
	}
	return nil
}

// CheckSession refuses a name such as "session-1-pool-shop". A sticky id is free text, so it is
// refused only if the pair in it names a country, or something that the client can use, as selectsAny reports.
func (n Name) CheckSession(selectsAny func(proxyselector.Selector) bool) error {
	matches := joinedKey.FindAllStringSubmatchIndex(n.Session, len(userNameKeys))
	for i, match := range matches {
		key, end := strings.ToLower(n.Session[match[2]:match[3]]), len(n.Session)
		if i+1 < len(matches) {
			end = matches[i+1][0]
		}
		meant := n.Selector
		field := selectorField(&meant, key)
		if field == nil || *field != "" || match[1] == end {
			continue
		}
		*field = n.Session[match[1]:end]
		if isCountry := key == "region" && countryCode.MatchString(*field); isCountry || selectsAny(meant) {
			return errors.New(missingComma("session", key))
		}
	}
	return nil
}

// IsAccountName reports whether name is like "www-data", and unlike an attempt to select exits.
func IsAccountName(name string) bool {
	if !accountName.MatchString(name) || leadingKey.MatchString(name) ||
		joinedKey.MatchString(name) || separatedKey.MatchString(name) || misspeltIntercept.MatchString(name) {
		return false
	}
	first, _, _ := strings.Cut(strings.ToLower(name), "-")
	key := document.Suggest(first, userNameKeys)
	misspeltKey := key != "" && key[:2] == first[:min(2, len(first))]
	return !misspeltKey && !slices.Contains(vendorKeys, first)
}
