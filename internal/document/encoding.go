package document

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

// toUTF8 decodes UTF-8 or UTF-16 and drops byte order marks.
func toUTF8(text []byte) ([]byte, error) {
	if order := utf16Order(text); order != nil {
		var err error
		if text, err = fromUTF16(text, order); err != nil {
			return nil, err
		}
	}
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		invalidUTF8 := r == utf8.RuneError && size == 1
		if r == 0 || invalidUTF8 {
			return nil, encodingError(text[:i])
		}
		i += size
	}
	text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	// Concatenated files have a mark at the start of a line.
	return bytes.ReplaceAll(text, []byte("\n"+byteOrderMark), []byte("\n")), nil
}

// utf16Order detects UTF-16 by its mark or by an ASCII first character (YAML 1.2, section 5.2).
func utf16Order(text []byte) binary.ByteOrder {
	if len(text) < 2 {
		return nil
	}
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if first := order.Uint16(text); first == 0xfeff || first < utf8.RuneSelf {
			return order
		}
	}
	return nil
}

func fromUTF16(raw []byte, order binary.ByteOrder) ([]byte, error) {
	text := make([]byte, 0, len(raw)/2)
	for ; len(raw) >= 2; raw = raw[2:] {
		r := rune(order.Uint16(raw))
		if utf16.IsSurrogate(r) {
			if len(raw) < 4 {
				break
			}
			raw = raw[2:]
			if r = utf16.DecodeRune(r, rune(order.Uint16(raw))); r == utf8.RuneError {
				break
			}
		}
		text = utf8.AppendRune(text, r)
	}
	if len(raw) > 0 {
		return nil, encodingError(text)
	}
	return text, nil
}

func encodingError(before []byte) error {
	return errorAt(lineAfter(before), "the file is not UTF-8 or UTF-16 text; save it as UTF-8")
}

// lineAfter returns the line of the byte that follows before.
func lineAfter(before []byte) int {
	return 1 + bytes.Count(before, []byte("\n")) + bytes.Count(before, []byte("\r")) - bytes.Count(before, []byte("\r\n"))
}
