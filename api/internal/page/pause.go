package page

import "time"

// unpauseForm is the button that lifts a site's pause. The zero value renders as nothing.
type unpauseForm struct {
	Site string
	Back string // the page to which the form returns
}

// unpauseFormOf gives a restricted token no button, because a pause holds back every token.
func unpauseFormOf(viewer Viewer, site, back string) unpauseForm {
	if !viewer.MayWrite || viewer.Restricted {
		return unpauseForm{}
	}
	return unpauseForm{site, back}
}

// unpauseNotices has the results of that form, by the "done" parameter of the page to which it returns.
var unpauseNotices = map[string]Badge{
	"unpause":          {"The pause is lifted. If the site refuses again, it is paused again.", Good},
	"unpause-both":     {"The pause is lifted, and its slowdown too. If the site refuses again, both return.", Good},
	"unpause-slowdown": {"The slowdown has ended. If the site refuses again, it is slowed again.", Good},
	"unpause-partial":  {"A gateway did not answer, and may still keep the pause. Try again.", Warn},
	// The second request of a double click finds no pause, so this must read as a success too.
	"unpause-nothing": {"The site is unpaused. If it refuses again, it is paused or slowed again.", Good},
}

// timeLeft returns a text such as "9 min left", which is empty if until has passed.
func timeLeft(now, until time.Time) Moment {
	if !until.After(now) {
		return Moment{}
	}
	m := momentOf(now, until)
	m.Text = formatDuration(until.Sub(now)) + " left"
	return m
}
