package peering

import "github.com/egressfleet/egressfleet/internal/policy/usage"

// Ledger is the part of budget.Ledger that a Group needs.
type Ledger interface {
	HasBudgets() bool
	Record() (r usage.Record, complete bool)
	Merge(usage.Record)
	Complete(usage.Record)
}

// ownUsage is what this gateway has to tell.
type ownUsage struct {
	record   usage.Record
	complete bool
}

func (g *Group) currentUsage() ownUsage {
	if !g.opts.Ledger.HasBudgets() {
		return ownUsage{}
	}
	record, complete := g.opts.Ledger.Record()
	return ownUsage{record: record, complete: complete}
}

// countsFor returns a message with the counts that a gateway may lack.
//
// A gateway has a count for certain once it has answered a call with that count, or has sent it in a call. An answer
// may be lost, so its counts are repeated until the next call in either direction has carried them.
func (g *Group) countsFor(id string, own ownUsage) exchange {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.contacts[id]
	if c == nil {
		return exchange{}
	}
	if len(c.has) > len(own.record)+maxCounts {
		c.forgetExcept(own.record)
	}
	var lacking usage.Record
	for _, count := range own.record {
		if count.Bytes <= c.has[count.Key] {
			continue
		}
		if len(lacking) == maxCounts {
			return exchange{Counts: lacking}
		}
		lacking = append(lacking, count)
	}
	return exchange{Counts: lacking, Complete: own.complete}
}

func (g *Group) takeCounts(message exchange) {
	switch {
	case message.Complete:
		g.opts.Ledger.Complete(message.Counts)
	case len(message.Counts) > 0:
		g.opts.Ledger.Merge(message.Counts)
	}
}

func (c *contact) noteHas(counts usage.Record) {
	for _, count := range counts {
		c.has[count.Key] = max(c.has[count.Key], count.Bytes)
	}
}

// forgetExcept drops the counts that the ledger has refused or no longer keeps.
func (c *contact) forgetExcept(record usage.Record) {
	kept := make(map[usage.Key]int64, len(record))
	for _, count := range record {
		kept[count.Key] = c.has[count.Key]
	}
	c.has = kept
}
