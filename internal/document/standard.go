package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v4"
)

// maxStandardizedBytes is how much standardize parses in all. It parses the text again after each change.
const maxStandardizedBytes = 4 << 20

var (
	loneDash = regexp.MustCompile(`^-[,\]}]`)
	// padding moves a colon to the right of any list's or mapping's indentation.
	padding = bytes.Repeat([]byte(" "), 80)
)

// StandardCloudInit rewrites the forms of YAML that cloud-init accepts, and that our parser refuses:
//
//   - a comment without a space before it, as in "text"#comment;
//   - a lone dash in brackets, as in [apt-key, add, -];
//   - a mapping in braces that continues on a line with too little indentation.
//
// Values and line numbers stay the same. Because those characters can be part of a value, it changes only a place at
// which the parser has stopped. It leaves any other fault for the caller's parser to report.
func StandardCloudInit(text []byte) []byte {
	return standardize(text, false)
}

// StandardOwnFile is StandardCloudInit for egressfleet's own files. These may have two more forms, which cloud-init
// does not read as they are meant:
//
//   - \' in double quotes;
//   - a value in brackets or braces that ends with a colon, as in [fd00::].
func StandardOwnFile(text []byte) []byte {
	return standardize(quoteFinalColons(text), true)
}

func standardize(text []byte, escapedApostrophes bool) []byte {
	if json.Valid(text) || checkIndicators(text) != nil {
		return text
	}

	for left := maxStandardizedBytes; left >= len(text); left -= len(text) {
		at, stopped := scannerStop(text)
		if !stopped {
			break
		}

		before, rest := text[:at], text[at:]
		switch {
		case rest[0] == '#':
			text = slices.Concat(before, []byte(" "), rest)
		case escapedApostrophes && bytes.HasPrefix(rest, []byte(`\'`)):
			text = slices.Concat(before, rest[1:])
		case loneDash.Match(rest):
			text = slices.Concat(before, []byte(`"-"`), rest[1:])
		case rest[0] == ':' && !bytes.HasSuffix(before, padding):
			text = slices.Concat(before, padding, rest)
		default:
			return text
		}
	}
	return text
}

// scannerStop returns the offset of the first byte that the parser cannot make a token of.
func scannerStop(text []byte) (offset int, stopped bool) {
	loader, err := newLoader(text)
	for err == nil {
		err = loader.Load(new(yaml.Node))
	}
	syntax, ok := errors.AsType[*yaml.LoadError](err)
	if !ok || syntax.Stage != yaml.ScannerStage {
		return 0, false
	}

	characters := 0 // the mark counts these, not bytes
	for offset := range string(text) {
		if characters == syntax.Mark.Index {
			return offset, true
		}
		characters++
	}
	return 0, false
}
