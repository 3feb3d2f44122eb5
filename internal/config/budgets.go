package config

import (
	"errors"

	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
)

const keyBudgets = "gateway.budgets"

func budgetSettings() []setting {
	return []setting{
		{
			keyBudgets, "gateway-budgets", "", "limits on the traffic of a provider, the list (provider static) or a " +
				"token, as a YAML list such as [{provider: aws, bytes: 500GB, per: month}]",
			func(c *Config, v string) (err error) { c.Gateway.Budgets, err = budget.Parse(v); return err },
		},
	}
}

// budgetsText returns budgets as a variable would give them. It checks them first, while their lines are known.
func budgetsText(v document.Value) (string, error) {
	budgets, err := budget.Read(v)
	return budget.Format(budgets), err
}

// CheckBudgetStorage returns an error if c's gateway has nowhere to keep the usage of budgets.
func (c Config) CheckBudgetStorage(budgets []budget.Budget) error {
	if len(budgets) == 0 || !c.Standalone() || c.Gateway.StateDir != "" {
		return nil
	}
	return errors.New(keyBudgets + ": without Temporal, each restart would forget the usage; " +
		"set gateway.stateDir (--gateway-state-dir) to a directory that lasts, and start the gateway again")
}
