// Package reload follows the files of a running process. It has one rule for edits, and one for starts.
//
// An edit applies once the file has not changed for Quiet. A file that is rewritten in place is empty or cut short for
// a moment, and may then be valid, but lack a token or a limit. An invalid edit changes nothing, and shows in State.
//
// A file that has worked before does not stop a start, or a fault that the process has borne for weeks would become an
// outage at the next reboot. Each file leaves a Record in a Memory. From it, the next process recovers the last good
// version, or learns that it may go without. A file that has no Record has never worked, so its fault stops the start.
package reload
