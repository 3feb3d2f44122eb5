package document

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var (
	// decimal allows a zero fraction, which programs write. "1.000" may mean a thousand.
	decimal     = regexp.MustCompile(`^([-+]?[0-9]+(?:_[0-9]+)*)(?:\.(?:0{0,2}|0{4,}))?$`)
	otherBase   = regexp.MustCompile(`^[-+]?0[xXoObB]`)
	exponential = regexp.MustCompile(`^[-+]?[0-9]+(\.[0-9]*)?[eE]\+?[0-9]+$`)
)

// ParseInt parses a whole number. Unlike in YAML 1.1, a leading zero does not make it octal.
func ParseInt(text string) (int64, bool) {
	text = strings.TrimSpace(text)
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err == nil:
	case decimal.MatchString(text):
		n, err = strconv.ParseInt(strings.ReplaceAll(decimal.FindStringSubmatch(text)[1], "_", ""), 10, 64)
	case otherBase.MatchString(text):
		n, err = strconv.ParseInt(text, 0, 64)
	case exponential.MatchString(text):
		f, _ := strconv.ParseFloat(text, 64)
		n, err = strconv.ParseInt(strconv.FormatFloat(f, 'f', -1, 64), 10, 64)
	}
	return n, err == nil
}

// ParseFloat parses a number.
func ParseFloat(text string) (float64, bool) {
	if n, ok := ParseInt(text); ok {
		return float64(n), true
	}
	f, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	return f, err == nil
}

// ParseBool parses true, yes, on, 1 and their opposites, in any case.
func ParseBool(text string) (value, ok bool) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, true
	case "false", "f", "no", "n", "off", "0":
		return false, true
	default:
		return false, false
	}
}

// ParseDuration parses a duration as the API does, so it may have days.
func ParseDuration(text string) (time.Duration, bool) {
	d, err := v1.ParseDuration(strings.TrimSpace(text))
	return d, err == nil
}
