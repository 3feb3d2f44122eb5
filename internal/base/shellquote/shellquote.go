// Package shellquote builds the commands that users copy from our messages into a POSIX shell.
//
// A message has a command of the CLI either in quotes, or indented on a line of its own. It always calls the CLI
// "egressfleet", because it may be written by a worker, stored, or shown on another machine. The CLI that prints it
// puts in its own name, with Program.
package shellquote

import "strings"

// special has the characters that end a word or start an expansion, including those that only bash and zsh expand.
const special = " \t\n\"#$&'()*;<>?[\\`{|~!^"

// Always returns text in single quotes.
func Always(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Word returns text as one word, which is quoted only if it must be.
func Word(text string) string {
	isProgramForZsh := strings.HasPrefix(text, "=")
	if text == "" || isProgramForZsh || strings.ContainsAny(text, special) {
		return Always(text)
	}
	return text
}

// Join returns a command line with the given words.
func Join(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Word(word)
	}
	return strings.Join(quoted, " ")
}

// Path returns a path in a form that no command takes for a flag. The result is not quoted.
func Path(path string) string {
	if strings.HasPrefix(path, "-") {
		return "./" + path
	}
	return path
}

// ChangeDir returns the command that enters a directory.
func ChangeDir(dir string) string { return Join("cd", Path(dir)) }

// Advice returns a command of the CLI in double quotes, for use in a sentence.
func Advice(args ...string) string { return `"` + Name + " " + Join(args...) + `"` }

// SiteAdvice is Advice for a command whose argument is a site. A host's name may begin with a hyphen.
func SiteAdvice(command, site string) string {
	if strings.HasPrefix(site, "-") {
		return Advice(command, "--", site)
	}
	return Advice(command, site)
}
