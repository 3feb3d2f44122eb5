package plaintext

import "strings"

// fixSeparator follows the cause in each of our messages that also gives a fix.
const fixSeparator = "; "

// SplitFix takes apart a message that could only be stored or sent as one text. fix is empty if it has none.
func SplitFix(message string) (cause, fix string) {
	cause, fix, _ = strings.Cut(message, fixSeparator)
	return cause, fix
}

// JoinFix is the inverse of SplitFix. A message needs it if its cause quotes others, who may use the separator too.
func JoinFix(cause, fix string) string {
	cause = strings.ReplaceAll(cause, fixSeparator, ", ")
	if fix == "" {
		return cause
	}
	return cause + fixSeparator + fix
}
