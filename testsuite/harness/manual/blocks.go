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
