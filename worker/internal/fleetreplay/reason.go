package fleetreplay

import (
	"regexp"
	"strings"
)

var (
	// dumpStart matches where the SDK begins to print the attributes of an event or a command, as in
	// "TimerStarted: (TimerId:5, …)", or where fmt begins to print a struct, a map or JSON.
	dumpStart = regexp.MustCompile(`: \(|&?\{|map\[`)
	// dumpLandmark matches what is worth keeping of such a dump: the second half of a mismatch, and the names that
	// tell two commands of one kind apart. All of them come from the workflow's code.
	dumpLandmark = regexp.MustCompile(
		`(, replay command is [A-Za-z]+): \(|\b(?:ActivityType:\(Name|MarkerName):(\w+)[,)]`)
)

// withoutPayloads returns an error text of the SDK without the attributes of the events and commands that it quotes.
//
// Those include memos, the values of markers and the arguments of updates, which the SDK prints with their brackets
// unescaped. The end of a dump therefore cannot be found, so everything after its start is dropped, except landmarks.
func withoutPayloads(text string) string {
	start := dumpStart.FindStringIndex(text)
	if start == nil {
		return text
	}

	var kept strings.Builder
	kept.WriteString(strings.TrimRight(text[:start[0]], ": "))
	for _, landmark := range dumpLandmark.FindAllStringSubmatch(text[start[0]:], -1) {
		command, name := landmark[1], landmark[2]
		kept.WriteString(command)
		if name != "" {
			kept.WriteString(" (" + name + ")")
		}
	}
	return kept.String()
}
