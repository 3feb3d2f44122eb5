package cloudapi

import (
	"net/http"
	"strconv"
	"time"
)

// UntilReset returns the time until a response's RateLimit-Reset, a Unix time, or fallback if that
// is unknown. It measures from the header Date, which is from the same clock.
func UntilReset(header http.Header, fallback time.Duration) time.Duration {
	reset, resetErr := strconv.ParseInt(header.Get("RateLimit-Reset"), 10, 64)
	date, dateErr := http.ParseTime(header.Get("Date"))
	if resetErr != nil || dateErr != nil {
		return fallback
	}
	return time.Unix(reset, 0).Sub(date)
}
