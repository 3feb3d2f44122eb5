// Package manual extracts code blocks from docs/, so that tests can run them
// and check them against the code.
package manual

import "strings"

// Block is a fenced code block.
type Block struct {
	Language string
	File     string // the optional second word of the opening fence
	Code     string // ends with a newline
}

// Commands returns what a reader would type. In a "console" block, that is each line after the prompt "$ ", and the
// lines that a backslash joins to it. In any other block, it is all the code.
func (b Block) Commands() string {
	if b.Language != "console" {
		return b.Code
	}
	var commands strings.Builder
	continued := false
	for line := range strings.Lines(b.Code) {
		command, prompted := strings.CutPrefix(line, "$ ")
		if prompted || continued {
			commands.WriteString(command)
			continued = strings.HasSuffix(command, "\\\n")
		}
	}
	return commands.String()
}

// Blocks returns the fenced code blocks of a Markdown text, in order. If a fence is
// indented, as in a list, that indentation is removed from its code.
func Blocks(text string) []Block {
	const fence = "```"
	var blocks []Block
	var open *Block
	indent := 0
	for line := range strings.Lines(text) {
		inner := strings.TrimLeft(line, " ")
		info, isFence := strings.CutPrefix(inner, fence)
		switch {
		case isFence && open != nil:
			blocks, open = append(blocks, *open), nil
		case isFence:
			language, file, _ := strings.Cut(strings.TrimSpace(info), " ")
			open, indent = &Block{Language: language, File: file}, len(line)-len(inner)
		case open != nil:
			open.Code += line[min(indent, len(line)-len(inner)):]
		}
	}
	return blocks
}
