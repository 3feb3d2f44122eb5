package retryafter

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var noon = time.Date(2030, time.January, 2, 12, 0, 0, 0, time.UTC)

func TestDelay_ReadsEachSpellingOfADateInBothHeaders(t *testing.T) {
	// Each line is two minutes past noon. The Scrapy middleware's tests read this file too.
	dates, err := os.ReadFile("testdata/dates.txt")
	require.NoError(t, err)
	for date := range strings.SplitSeq(strings.TrimSpace(string(dates)), "\n") {
		assert.Equal(t, 2*time.Minute, Delay(http.Header{"Retry-After": {date}}, noon), "Retry-After: %s", date)
		dated := http.Header{"Retry-After": {"Wed, 02 Jan 2030 12:05:00 GMT"}, "Date": {date}}
		assert.Equal(t, 3*time.Minute, Delay(dated, noon), "Date: %s", date)
	}
}

func TestDelay_IgnoresUnreadableTextInBothHeaders(t *testing.T) {
	for _, text := range []string{
		"", ",", "soon", "NaN", "-5", "GMT", "Jan 2, 2030",
		"Wed, 02 Jan 2030 13:02:00 CET",
		"Wednesday, 02-Jan-30 13:02:00 CET", // http.ParseTime takes this for UTC
		"Wed, 02 Jan 2030 13:02:00 A",
		"Wed, 02 Jan 2030 13:02:00",
		"2030-01-02T13:02:00",
		"Wed, 32 Jan 2030 12:02:00 GMT",
		strings.Repeat("1,", maxLineBytes),
	} {
		assert.Zero(t, Delay(http.Header{"Retry-After": {text}}, noon), "Retry-After: %s", text)
		dated := http.Header{"Retry-After": {"Wed, 02 Jan 2030 12:05:00 GMT"}, "Date": {text}}
		assert.Equal(t, 5*time.Minute, Delay(dated, noon), "Date: %s", text)
	}
}

func TestDelay_ReturnsTheLongestValueWithinBounds(t *testing.T) {
	for lines, want := range map[string]time.Duration{
		"120":                     2 * time.Minute,
		"1.5":                     1500 * time.Millisecond,
		"120, 120":                2 * time.Minute,
		"0, 120,5":                2 * time.Minute,
		"5\n120\nsoon":            2 * time.Minute,
		"5, 2030-01-02T12:02:00Z": 2 * time.Minute,
		"2030-01-02T11:00:00Z":    0,
		"9999-01-02T12:00:00Z":    maxDelay,
		strings.Repeat("9", 400):  maxDelay,
	} {
		assert.Equal(t, want, Delay(http.Header{"Retry-After": strings.Split(lines, "\n")}, noon), lines)
	}
}
