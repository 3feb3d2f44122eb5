package kubernetes_test

import (
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

// Three groups of rows are skipped: Prepare, because nodes pull the image; cloud-init, because it
// is ignored; and lagging reads, because API server reads are consistent.
func TestContract(t *testing.T) {
	t.Parallel()
	m := new(fixtures)
	providertest.Suite{
		New:          m.open,
		Installation: installation,
		Name:         providerName,
		Secrets:      []string{secret},
		Checker:      true,
		Inventory:    true,
		ListsState:   true,
		Lab:          m.hooks(),
		PromptWithin: waitTimeout,
		Poll:         5 * time.Millisecond,
	}.Run(t)
}
