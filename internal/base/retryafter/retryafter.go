// Package retryafter reads the Retry-After header of a response.
//
// RFC 9110, section 10.2.3, allows whole seconds or a date in one of three formats. Servers send many more
// spellings, and a client that ignores them comes back too early.
package retryafter

import (
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// maxDelay keeps a huge number from overflowing a Duration. Callers have lower limits of their own.
const maxDelay = 365 * 24 * time.Hour

// maxLineBytes leaves room for several dates, and bounds the work that a broken server causes.
const maxLineBytes = 512

var weekday = regexp.MustCompile(`\b(MON|TUE|WED|THU|FRI|SAT|SUN)[A-Z]*,?`)

// Delay returns how long a response asks its client to wait. That is 0 if the header is missing or unreadable, or
// names a time in the past. If the header is repeated, the longest delay applies.
//
// A date is compared with the response's Date header, because the server's clock may be wrong. If that header is
// missing or unreadable, the date is compared with now.
func Delay(h http.Header, now time.Time) time.Duration {
	if dates := splitValues(h.Get("Date")); len(dates) > 0 {
		if sent, ok := parseDate(dates[0]); ok {
			now = sent
		}
	}
	var longest time.Duration
	for _, line := range h.Values("Retry-After") {
		longest = max(longest, delayOfLine(line, now))
	}
	return min(longest, maxDelay)
}

// delayOfLine returns 0 unless every value is readable. Otherwise "Jan 2, 2030" would mean 2030 seconds.
func delayOfLine(line string, now time.Time) (longest time.Duration) {
	for _, value := range splitValues(line) {
		if delay, ok := parseSeconds(value); ok {
			longest = max(longest, delay)
		} else if until, ok := parseDate(value); ok {
			longest = max(longest, until.Sub(now))
		} else {
			return 0
		}
	}
	return longest
}

// splitValues separates the values of a repeated header that a proxy has joined with commas. It returns them in
// upper case, with single spaces, and without weekdays, which add nothing to a date and have a comma of their own.
func splitValues(line string) (values []string) {
	if len(line) > maxLineBytes {
		return nil
	}
	line = weekday.ReplaceAllString(strings.ToUpper(line), "")
	for value := range strings.SplitSeq(line, ",") {
		if words := strings.Fields(value); len(words) > 0 {
			values = append(values, strings.Join(words, " "))
		}
	}
	return values
}

func parseSeconds(text string) (_ time.Duration, ok bool) {
	seconds, err := strconv.ParseFloat(text, 64)
	isNumber := err == nil || errors.Is(err, strconv.ErrRange)
	if isNumber && seconds >= 0 { // false for NaN
		return time.Duration(min(seconds, maxDelay.Seconds()) * float64(time.Second)), true
	}
	return 0, false
}
