package price

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/providers"
)

// BlockSource is the Source of prices from a price block.
const BlockSource = "the providers file"

// Keys of a price block.
const (
	keyCurrency     = "currency"
	keyAsOf         = "asOf"
	keyMachineTypes = "machineTypes"
	keyInstance     = "instance"
	keyAddress      = "address"
	keyTrafficPerTB = "trafficPerTB"
	keyIncludedTB   = "includedTB"
)

// MaxTypes limits the machine types of a Table that is stored with each provider check.
const MaxTypes = 64

// maxAmount keeps sums finite. It leaves room for currencies with small units.
const maxAmount = 1e12

var (
	currencyRE    = regexp.MustCompile(`^[A-Z]{3}$`)
	machineTypeRE = regexp.MustCompile(`^[!-~]{1,64}$`)
)

func isCurrency(code string) bool { return currencyRE.MatchString(code) }

// isAmount is false for NaN too.
func isAmount(amount float64) bool { return amount >= 0 && amount <= maxAmount }

// ReadBlock reads the price block of an entry in the providers file. An amount that the block
// leaves out is unknown.
func ReadBlock(block document.Value) (Table, error) {
	_, err := block.Fields(keyCurrency, keyAsOf, keyMachineTypes, keyInstance, keyAddress, keyTrafficPerTB, keyIncludedTB)
	if err != nil {
		return Table{}, err
	}
	var r blockReader
	t := Table{Source: BlockSource, Currency: r.currency(block.Get(keyCurrency)), AsOf: r.date(block.Get(keyAsOf))}
	t.Other = providers.Price{
		Instance: r.amount(block.Get(keyInstance)), Address: r.amount(block.Get(keyAddress)),
		TrafficPerTB: r.amount(block.Get(keyTrafficPerTB)),
	}
	if included := r.amount(block.Get(keyIncludedTB)); included != nil {
		t.Other.IncludedTB = *included
	}
	t.Types = r.machineTypes(block.Get(keyMachineTypes), t.Other)
	if r.err != nil {
		return Table{}, r.err
	}
	return t, nil
}

// blockReader collects the errors of all fields, so that one edit can correct them.
type blockReader struct{ err error }

func (r *blockReader) fail(err error) { r.err = errors.Join(r.err, err) }

// text reports false for null and for a value that is not a single one.
func (r *blockReader) text(v document.Value) (string, bool) {
	text, err := v.Text()
	if err != nil {
		r.fail(err)
	}
	return strings.TrimSpace(text), err == nil && !v.IsNull()
}

func (r *blockReader) currency(v document.Value) string {
	text, ok := r.text(v)
	code := strings.ToUpper(text)
	switch {
	case v.IsNull():
		r.fail(v.Errorf("is required; write a three-letter code, such as USD"))
	case ok && !isCurrency(code):
		r.fail(v.Invalid("is not a currency; write a three-letter code, such as USD"))
	}
	return code
}

func (r *blockReader) date(v document.Value) string {
	text, ok := r.text(v)
	if !ok {
		return ""
	}
	// Tools that convert YAML write a date as a timestamp.
	for _, layout := range []string{time.DateOnly, time.RFC3339, time.DateTime} {
		if day, err := time.Parse(layout, text); err == nil {
			return day.Format(time.DateOnly)
		}
	}
	r.fail(v.Invalid("is not a date; write the year, month and day, such as 2026-12-01"))
	return ""
}

func (r *blockReader) amount(v document.Value) *float64 {
	text, ok := r.text(v)
	if !ok {
		return nil
	}
	amount, ok := document.ParseFloat(text)
	if !ok || !isAmount(amount) {
		r.fail(v.Invalid("is not an amount; write a number from 0 to 1e12 with a decimal point and no unit, such as 3.65"))
		return nil
	}
	return new(max(amount, 0)) // not -0
}

// machineTypes returns a copy of common for each type, sorted by name.
func (r *blockReader) machineTypes(v document.Value, common providers.Price) (types []providers.Price) {
	members, err := v.Members()
	if err != nil {
		r.fail(err)
	}
	if len(members) > MaxTypes {
		r.fail(v.Errorf("has %d machine types; list only those in use, at most %d", len(members), MaxTypes))
		return nil
	}
	for _, m := range members {
		switch {
		case !machineTypeRE.MatchString(m.Key):
			r.fail(m.Errorf("is not a machine type; write its name, such as t3.micro"))
		case m.IsNull():
			// In {t3.micro: 8,23}, YAML reads 23 as a key without a value.
			r.fail(m.Errorf("has no amount; write one with a decimal point, such as 8.23, or remove the machine type"))
		}
		common.MachineType = m.Key
		common.Instance = r.amount(m.Value)
		types = append(types, common)
	}
	slices.SortFunc(types, func(a, b providers.Price) int { return strings.Compare(a.MachineType, b.MachineType) })
	return types
}
