package access

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/reload"
)

// This file chooses the tokens of a start with an unusable tokens file.
//
// The last good version alone would not do: the edit that has broken the file may also have revoked a token. So a token
// of that version works only if the file still has its hash, outside a comment. That can be told without parsing it.
//
// A file that cannot be read gives no such evidence. If it is missing, and the previous process had already gone on
// without it, its tokens stay. Otherwise none works: a token may have been revoked while nothing ran, or by the edit
// that has made the file unreadable, such as one with sudo.

var (
	hashPattern    = regexp.MustCompile(`[0-9a-fA-F]{64}`)
	commentPattern = regexp.MustCompile(`#.*`)
)

// keepTokens returns the text of s, and the hashes of those of its tokens that are in force.
func keepTokens(s *tokenSet) reload.Texts {
	var hashes []byte
	for _, entry := range s.entries {
		hashes = fmt.Appendf(hashes, "%x\n", entry.sum)
	}
	return reload.Texts{s.text, hashes}
}

func (f *File) recoverTokens(last reload.Record, current reload.Texts) (_ *tokenSet, loss string, _ error) {
	if len(last.Kept) != 2 {
		return nil, "", errors.New("the record of the tokens is damaged")
	}
	previous, err := parse(last.Kept[0])
	if err != nil {
		return nil, "", err
	}
	wasInForce := hashesIn(last.Kept[1])
	var isListed map[string]bool
	if current != nil {
		isListed = hashesIn(current[0])
	} else if last.Missing && f.isMissing() {
		isListed = wasInForce
	}

	var entries []tokenEntry
	for _, entry := range previous.entries {
		hash := hex.EncodeToString(entry.sum)
		if wasInForce[hash] && isListed[hash] {
			entries = append(entries, entry)
		}
	}
	if len(entries) < len(previous.entries) {
		loss = fmt.Sprintf("%d of its %d previous tokens can be used", len(entries), len(previous.entries))
	}
	return newTokenSet(entries, last.Kept[0]), loss, nil
}

func (f *File) isMissing() bool {
	_, err := os.Stat(f.path)
	return errors.Is(err, fs.ErrNotExist)
}

func hashesIn(text []byte) map[string]bool {
	text = plaintext.Decode(text)
	text = commentPattern.ReplaceAll(text, nil)
	hashes := map[string]bool{}
	for _, hash := range hashPattern.FindAll(text, -1) {
		hashes[strings.ToLower(string(hash))] = true
	}
	return hashes
}
