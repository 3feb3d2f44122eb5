package siterule_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

func TestFor_TakesEachFieldFromTheMostSpecificRule(t *testing.T) {
	t.Parallel()
	rules, err := siterule.Parse(`
- {match: api.shop.example, banStatus: [], retryBanned: false}
- {match: SHOP.example., rate: 2, concurrency: 4, backoff: Exit, retryBanned: true}
- {match: "*", banStatus: [403], concurrency: 8}
- {match: img.shop.example, rate: 0}
- {match: bücher.example, backoff: none}
- {match: 192.0.2.1, rate: 1}`)
	require.NoError(t, err)
	forbidden := []int{403}
	type fields struct {
		scope       string
		rate        float64
		concurrency int
		backoff     siterule.Backoff
		banStatus   []int
		retryBanned bool
	}
	other := fields{concurrency: 8, backoff: siterule.BackoffSite, banStatus: forbidden}
	for host, want := range map[string]fields{
		"shop.example":          {"shop.example", 2, 4, siterule.BackoffExit, forbidden, true},
		"a.b.shop.example":      {"shop.example", 2, 4, siterule.BackoffExit, forbidden, true},
		"api.shop.example":      {"shop.example", 2, 4, siterule.BackoffExit, []int{}, false},
		"img.shop.example":      {"img.shop.example", 0, 4, siterule.BackoffExit, forbidden, true},
		"xn--bcher-kva.example": {"xn--bcher-kva.example", 0, 8, siterule.BackoffNone, forbidden, false},
		"192.0.2.1":             {"192.0.2.1", 1, 8, siterule.BackoffSite, forbidden, false},
		"myshop.example":        other, "192.0.2.11": other, "2001:db8::1": other,
	} {
		require.Equal(t, siterule.Rule{
			Scope: want.scope, Rate: want.rate, Concurrency: want.concurrency, Backoff: want.backoff,
			BanStatus: want.banStatus, RetryBanned: want.retryBanned,
		}, *rules.For(host), host)
	}
}

func TestFor_GivesNoBackoffWithoutARule(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "[]", "[{match: shop.example}]"} {
		rules, err := siterule.Parse(text)
		require.NoError(t, err)
		require.Zero(t, *rules.For("news.example"))
	}
}

func TestParse_NamesTheFieldAndTheFix(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`[{rate: 1}]`:                                 `\[0\].match: is required`,
		`[{match: "*.shop.example"}]`:                 `write only the domain`,
		`[{match: "https://shop.example/"}]`:          `without scheme`,
		`[{match: co.uk}]`:                            `public suffix`,
		`[{match: a.example}, {match: A.example}]`:    `\[1\].match.*merge the two`,
		`[{match: a.example, rate: -1}]`:              `rate.*0 for no limit`,
		`[{match: a.example, rate: 1e-9}]`:            `rate.*0.001`,
		`[{match: a.example, concurrency: -1}]`:       `concurrency.*at least 1`,
		`[{match: a.example, backoff: true}]`:         `backoff.*site, exit or none`,
		`[{match: a.example, banStatus: [429]}]`:      `banStatus.*backoff: exit`,
		`[{match: a.example, banStatus: [200]}]`:      `banStatus.*300 to 599`,
		`[{match: a.example, retryBanned: true}]`:     `retryBanned.*without banStatus`,
		`[{match: a.example, concurency: 2}]`:         `concurency.*concurrency`,
		`[{match: "", rate: -1}, {match: "*.a.org"}]`: `(?s)required.*rate.*wildcard`,
	} {
		_, err := siterule.Parse(text)
		require.Error(t, err, text)
		require.Regexp(t, want, err.Error())
	}
}
