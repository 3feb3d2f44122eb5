// Package shellquote quotes the words of commands that users copy into a POSIX shell.
package shellquote

import "strings"

// special has the characters that end a word or start an expansion, including those that only bash and zsh expand.
const special = " \t\n\"#$&'()*;<>?[\\`{|~!"

// Always returns text in single quotes.
func Always(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Word returns text as one word, which is quoted only if it must be.
func Word(text string) string {
	if text == "" || strings.ContainsAny(text, special) {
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
