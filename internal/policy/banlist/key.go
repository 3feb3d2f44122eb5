package banlist

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Kind is what a key in the feedback workflow's list stands for.
type Kind int

// The kinds of keys, with their stored forms. TIME is in Unix nanoseconds.
//
// All but Exit are messages to the gateways. Of the keys with the same text before the @, the workflow keeps the one
// with the latest TIME. An older release parses a newer kind as a Session, and ignores it, since no sticky id matches.
const (
	Malformed Kind = iota
	Exit           // EXIT, which is banned
	Session        // SESSION@TIME, a report about a sticky id
	Pause          // limit:EXIT@TIME+MILLISECONDS, a site's request for fewer requests
	Unpause        // unpause:@TIME
)

const (
	timeSeparator   = "@"
	lengthSeparator = "+"
	pausePrefix     = "limit:"
	unpauseSubject  = "unpause:"
)

// Key is a key in the feedback workflow's list. Its text is stored, and must not change.
type Key struct {
	Kind Kind
	// Name is an egress IP or the ID of a list entry, which a Pause may lack. For a Session it is the hash of the id.
	Name       string
	At         time.Time     // zero for an Exit
	RetryAfter time.Duration // of a Pause
}

// String returns the stored form of k.
func (k Key) String() string {
	at := timeSeparator + strconv.FormatInt(k.At.UnixNano(), 10)
	switch k.Kind {
	case Session:
		return k.Name + at
	case Pause:
		return fmt.Sprint(pausePrefix, k.Name, at, lengthSeparator, k.RetryAfter.Milliseconds())
	case Unpause:
		return unpauseSubject + at
	default:
		return k.Name
	}
}

// ParseKey is the inverse of Key.String.
func ParseKey(text string) Key {
	subject, times, isMessage := strings.Cut(text, timeSeparator)
	if !isMessage {
		return Key{Kind: Exit, Name: text}
	}

	key := Key{Kind: Session, Name: subject}
	if subject == unpauseSubject {
		key = Key{Kind: Unpause}
	}
	if exit, isPause := strings.CutPrefix(subject, pausePrefix); isPause {
		var length string
		times, length, _ = strings.Cut(times, lengthSeparator)
		milliseconds, err := strconv.ParseInt(length, 10, 64)
		if err != nil {
			return Key{Kind: Malformed}
		}
		key = Key{Kind: Pause, Name: exit, RetryAfter: time.Duration(milliseconds) * time.Millisecond}
	}
	nanoseconds, err := strconv.ParseInt(times, 10, 64)
	if err != nil {
		return Key{Kind: Malformed}
	}
	key.At = time.Unix(0, nanoseconds)
	return key
}

// IsExit reports whether a key is a banned exit.
func IsExit(key string) bool { return ParseKey(key).Kind == Exit }
