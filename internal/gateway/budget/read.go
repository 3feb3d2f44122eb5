package budget

import (
	"cmp"
	"encoding/json"
	"errors"
	"regexp"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

const (
	// maxBudgets bounds the series of the metrics, and the size of the record.
	maxBudgets = 200
	// maxResetDay is the last day that every month has.
	maxResetDay = 28
)

// providerName is a DNS label. A gateway without a providers file can check no more than that.
var providerName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// entry is a budget as it is written.
type entry struct {
	Provider string `document:"lower"          json:"provider,omitempty"`
	Token    string `json:"token,omitempty"`
	Bytes    string `json:"bytes"`
	Per      Period `document:"lower"          json:"per"`
	ResetDay *int   `json:"resetDay,omitempty"`
}

// Parse reads budgets from YAML or JSON text. Blank text has none.
func Parse(text string) ([]Budget, error) {
	const maxBytes = 1 << 20
	list, err := document.Format{Limit: maxBytes}.One([]byte(cmp.Or(strings.TrimSpace(text), "[]")))
	if err != nil {
		return nil, err
	}
	return Read(list)
}

// Read returns the budgets in a list. Its error covers every invalid budget.
func Read(list document.Value) ([]Budget, error) {
	items, err := list.Items()
	if err != nil {
		return nil, err
	}
	if len(items) > maxBudgets {
		return nil, list.Errorf("has %d budgets; use at most %d", len(items), maxBudgets)
	}
	var budgets []Budget
	var errs []error
	seen := map[identity]bool{}
	for _, item := range items {
		b, err := readBudget(item)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if seen[b.identity()] {
			errs = append(errs, item.Errorf("is a second budget per %s for the same provider or token; remove one", b.Per))
		}
		seen[b.identity()] = true
		budgets = append(budgets, b)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return budgets, nil
}

// Format returns text that Parse reads as budgets.
func Format(budgets []Budget) string {
	entries := make([]entry, len(budgets))
	for i, b := range budgets {
		entries[i] = entry{Provider: b.Provider, Token: b.Token, Bytes: formatSize(b.Bytes), Per: b.Per}
		if b.Per == PerMonth {
			entries[i].ResetDay = &b.ResetDay
		}
	}
	text, _ := json.Marshal(entries) // strings and numbers always encode
	return string(text)
}

func readBudget(item document.Value) (Budget, error) {
	var e entry
	if err := item.Decode(&e); err != nil {
		return Budget{}, err
	}
	b := Budget{Subject: usage.Subject{Provider: e.Provider, Token: e.Token}, Per: e.Per}
	if e.Per == PerMonth {
		b.ResetDay = *cmp.Or(e.ResetDay, new(1))
	}
	var sizeErr error
	b.Bytes, sizeErr = e.size(item)
	return b, errors.Join(e.checkSubject(item), sizeErr, e.checkPeriod(item))
}

func (e entry) checkSubject(item document.Value) error {
	switch {
	case e.Provider == "" && e.Token == "":
		return item.Errorf("needs a provider or a token; write provider: %s for the upstream list", v1.ListProvider)
	case e.Provider != "" && e.Token != "":
		return item.Errorf("has both a provider and a token; write one budget for each")
	case e.Provider != "" && !providerName.MatchString(e.Provider):
		return item.Get("provider").Errorf("%s is not a provider's name; write one from the providers file, or %s",
			document.Quote(e.Provider), v1.ListProvider)
	case len(e.Token) > maxNameBytes:
		return item.Get("token").Errorf("is too long; write the name of an entry in api.tokensFile")
	default:
		return nil
	}
}

func (e entry) size(item document.Value) (int64, error) {
	if e.Bytes == "" {
		return 0, item.Get("bytes").Errorf("is required; write a size such as 500GB")
	}
	size, err := parseSize(e.Bytes)
	if err != nil {
		return 0, item.Get("bytes").Errorf("%s %v", document.Quote(e.Bytes), err)
	}
	return size, nil
}

func (e entry) checkPeriod(item document.Value) error {
	switch {
	case e.Per == "":
		return item.Get("per").Errorf("is required; use day or month")
	case e.Per != PerDay && e.Per != PerMonth:
		return item.Get("per").Errorf("%s is unknown; use day or month", document.Quote(string(e.Per)))
	case e.ResetDay == nil:
		return nil
	case e.Per == PerDay:
		return item.Get("resetDay").Errorf("has no effect with per: day; remove it, or use per: month")
	case *e.ResetDay < 1 || *e.ResetDay > maxResetDay:
		return item.Get("resetDay").Errorf("%d is out of range; use 1 to %d, which every month has", *e.ResetDay, maxResetDay)
	default:
		return nil
	}
}
