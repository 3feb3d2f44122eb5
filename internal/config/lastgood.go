package config

import (
	"fmt"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/document"
)

// The names in a reload.Memory that "egressfleet up" reads too.
const (
	SettingsName  = "settings file"
	ProvidersName = "providers file"
)

// LastGood is the settings with which a worker last ran, as two texts of their file.
type LastGood struct {
	Started []byte // has the settings that apply only at a start
	Applied []byte // has those that apply while running
}

// Texts returns g for a reload.Record.
func (g LastGood) Texts() reload.Texts { return reload.Texts{g.Started, g.Applied} }

// LastGoodOf returns what memory has of a settings file.
func LastGoodOf(memory reload.Memory, file string) (LastGood, bool) {
	record, _ := memory.Find(SettingsName, file)
	if len(record.Kept) != 2 {
		return LastGood{}, false
	}
	return LastGood{Started: record.Kept[0], Applied: record.Kept[1]}, true
}

// IsSameAs reports whether starting with g would be no different from starting with text.
func (g LastGood) IsSameAs(text []byte) bool { return g.Texts().Equal(reload.Texts{text, text}) }

// FailedStart is a start that was given up for one with the LastGood settings. "egressfleet up" sends it to its
// workers, so its fields must keep their meaning.
type FailedStart struct {
	Settings []byte `json:"settings"` // the text of the file
	Reason   string `json:"reason"`
}

// NewFailedStart keeps only the last line of err. If a worker has exited, err quotes its log, which ends in the cause.
func NewFailedStart(settings []byte, err error) FailedStart {
	text := strings.TrimSpace(err.Error())
	lastLine := text[strings.LastIndex(text, "\n")+1:]
	return FailedStart{Settings: settings, Reason: strings.TrimSpace(lastLine)}
}

// IsBlank reports whether the text of a settings file has nothing but space and comments.
func IsBlank(text []byte) bool {
	root, err := document.Format{Limit: maxFileBytes}.One(text)
	return err == nil && root.IsNull()
}

// CheckNotEmptied refuses a text that has become blank, as after a failed "generate > file". If flags give the required
// settings, it would be valid, and would lift every limit.
func (s Sources) CheckNotEmptied(text, previous []byte) error {
	if IsBlank(text) && !IsBlank(previous) {
		return fmt.Errorf("%s is empty; put its settings back", s.File)
	}
	return nil
}
