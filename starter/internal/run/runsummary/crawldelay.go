package runsummary

import (
	"fmt"
	"math"
	"time"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

// crawlDelay describes the losses to a Crawl-delay. That is the site's wish, so only the client can adapt.
type crawlDelay struct {
	seconds     float64 // the longest
	areSeveral  bool
	hasLostFile bool // of a page in a browser
}

func (all hosts) crawlDelay() (d crawlDelay) {
	for _, host := range all {
		for _, loss := range host.Losses {
			if !waitedFor(runlink.LostToCrawlDelay)(host, loss) {
				continue
			}
			d.areSeveral = d.areSeveral || (d.seconds != 0 && d.seconds != loss.DelaySeconds)
			d.seconds = max(d.seconds, loss.DelaySeconds)
			d.hasLostFile = d.hasLostFile || loss.Purpose == runlink.ForScript || loss.Purpose == runlink.ForOtherAsset
		}
	}
	return d
}

func (d crawlDelay) describe() string {
	switch {
	case d.seconds == 0: // the site has just taken it back
		return "the site's Crawl-delay"
	case d.areSeveral:
		return fmt.Sprintf("Crawl-delays of up to %gs", d.seconds)
	default:
		return fmt.Sprintf("the site's Crawl-delay of %gs", d.seconds)
	}
}

// fix takes the most pages that the client has asked for at once, or 0 if that is unknown. It returns "" if the
// delay is.
func (d crawlDelay) fix(workers int, siteWait time.Duration) string {
	if d.hasLostFile {
		return "each of a page's files waits for that delay too, so let the browser block the images, fonts, styles and " +
			"scripts that the crawl does not need, and add the delay to the page's timeout for each other file"
	}
	if d.seconds == 0 {
		return ""
	}

	// The first request also waits for the delay after robots.txt, and the site needs time to answer.
	forOne := raiseTimeout(2*d.seconds, siteWait)
	if workers <= 1 {
		return forOne
	}
	return fmt.Sprintf("send that site one request at a time and %s; for %d at once, %s",
		forOne, workers, raiseTimeout(float64(workers+1)*d.seconds, siteWait))
}

func raiseTimeout(seconds float64, siteWait time.Duration) string {
	if seconds > siteWait.Seconds() {
		return fmt.Sprintf("give the client a timeout of at least %.0fs, and set gateway.siteWait to as much",
			math.Ceil(seconds))
	}
	return fmt.Sprintf("give the client a timeout of at least %.0fs", math.Ceil(seconds))
}
