package proxylist

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const notesHead = "host,port,user,pass,notes\n"

// rowWith returns the row of the proxy 192.0.2.n, with its last cell as it is in the file.
func rowWith(n int, note string) string { return fmt.Sprintf("192.0.2.%d,8080,ann,plum,%s\n", n, note) }

// outcomeOf returns the last number of each entry's address, and the lines that were skipped.
func outcomeOf(t *testing.T, l *list) (proxies, skipped []int) {
	t.Helper()
	for _, e := range l.entries {
		var n int
		_, err := fmt.Sscanf(e.Addr, "192.0.2.%d:8080", &n)
		require.NoError(t, err, e.Addr)
		require.Equal(t, "ann:plum", e.User+":"+e.Password)
		proxies = append(proxies, n)
	}
	for _, bad := range l.reported {
		require.NotRegexp(t, `\bann|plum|192`, bad.err.Error())
		skipped = append(skipped, bad.number)
	}
	return proxies, skipped
}

func TestParse_JoinsTheLinesOfAQuotedCellAndOfNothingElse(t *testing.T) {
	const note = "\"renew in May\nask the vendor\""
	for name, row := range map[string]struct {
		text             string
		proxies, skipped []int
	}{
		"a note":            {text: notesHead + rowWith(1, note) + rowWith(2, ""), proxies: []int{1, 2}},
		"doubled quotes":    {text: notesHead + rowWith(1, "\"\"\"a\"\"\n5\"\" disk\n\"\"\""), proxies: []int{1}},
		"odd lines in it":   {text: notesHead + rowWith(1, "\"\n\n# x\nhost,port\n---\nMay,2027\n\""), proxies: []int{1}},
		"a name and a year": {text: notesHead + rowWith(1, "\"from\nvendor.example,2027\""), proxies: []int{1}},
		"a list of IPs": {
			text: notesHead + rowWith(1, "\"for\n192.0.2.5,192.0.2.6,192.0.2.7,192.0.2.8,192.0.2.9\n\""), proxies: []int{1},
		},
		"an address in it": {
			text: notesHead + rowWith(1, "\"was\n192.0.2.9:8080\nuntil May\""), proxies: []int{1},
		},
		"two such cells": {
			text: "notes," + notesHead + note + "," + rowWith(1, note) + "," + rowWith(2, ""), proxies: []int{1, 2},
		},
		"in the header": {
			text: "\ufeff\"Proxy\nhost\",port,user,pass,\"notes\n(ours)\"\n" + rowWith(1, note), proxies: []int{1},
		},
		"in a title":            {text: "\"My\nproxies\",,,,\n" + notesHead + rowWith(1, ""), proxies: []int{1}},
		"after a password":      {text: notesHead + "192.0.2.1,8080,ann,\"plum\n\",\n", proxies: []int{1}},
		"without a header":      {text: "192.0.2.1,8080,ann,\"plum\n\"\n", proxies: []int{1}},
		"a line in a cell":      {text: "proxy,notes\n" + plainLine + "," + note, proxies: []int{1}},
		"a sheet of one column": {text: "\"" + plainLine + "\n\"\n", proxies: []int{1}},

		"the numbers below it": {
			text: notesHead + rowWith(1, note) + "bad\n" + rowWith(2, note) + "bad\n", proxies: []int{1, 2},
			skipped: []int{4, 7},
		},
		"inside a password": {
			text: notesHead + "192.0.2.1,8080,ann,\"pl\num\",\n" + rowWith(2, ""), proxies: []int{2}, skipped: []int{2},
		},
		"too long": {
			text:    notesHead + rowWith(1, `"`+strings.Repeat("long\n", 1000)+`"`) + rowWith(2, ""),
			proxies: []int{2}, skipped: []int{2},
		},

		"a quote that stays open": {
			text: notesHead + rowWith(1, `"open`) + rowWith(2, "") + "bad", proxies: []int{2}, skipped: []int{2, 4},
		},
		"a quote that stays open for long": {
			text:    notesHead + rowWith(1, `"open`) + strings.Repeat("\n", maxHeldBytes) + rowWith(2, note) + "bad",
			proxies: []int{2}, skipped: []int{2, maxHeldBytes + 5},
		},
		"two stray quotes": {
			text:    notesHead + rowWith(1, `"open`) + rowWith(2, "") + rowWith(3, `5"`) + rowWith(4, ""),
			proxies: []int{2, 4}, skipped: []int{2, 4},
		},
		"on adjacent rows": {
			text: notesHead + rowWith(1, `"open`) + rowWith(2, `5"`) + rowWith(3, ""), proxies: []int{3}, skipped: []int{2, 3},
		},
		"around hosts": {
			text:    notesHead + `"` + rowWith(1, "") + "192.0.2.2\",8080,ann,plum,\n" + rowWith(3, ""),
			proxies: []int{3}, skipped: []int{2, 3},
		},
		"around a row, on rows without a proxy": {
			text: notesHead + ",,,,\"open\n" + rowWith(2, "") + "shut\"\n", proxies: []int{2}, skipped: []int{2, 4},
		},
		"a stray quote above a note": {
			text: notesHead + rowWith(1, `"open`) + rowWith(2, "\"\nlate\""), proxies: []int{2}, skipped: []int{2},
		},
		"quotes in comments": {text: notesHead + "# \"a\n" + rowWith(1, "") + "# b\"\n", proxies: []int{1}},
	} {
		for _, separator := range []string{",", ";", "\t"} {
			for _, end := range []string{"\n", "\r\n", "\r"} {
				t.Run(fmt.Sprintf("%s %q", name, separator+end), func(t *testing.T) {
					l, err := parseText(t, Options{}, strings.ReplaceAll(with(separator, row.text), "\n", end))
					require.NoError(t, err)
					proxies, skipped := outcomeOf(t, l)
					assert.Equal(t, row.proxies, proxies)
					assert.Equal(t, row.skipped, skipped, l.reported)
				})
			}
		}
	}
}

func TestParse_KeepsQuotesInThePasswordsOfAdjacentLines(t *testing.T) {
	for _, separator := range []string{",", ":"} {
		l, err := parseText(t, Options{}, with(separator, "192.0.2.1,8080,ann,\"plum\n192.0.2.2,8080,ann,plum\"\n"))
		require.NoError(t, err)
		require.Len(t, l.entries, 2)
		require.Equal(t, `"plum`, l.entries[0].Password)
		require.Equal(t, `plum"`, l.entries[1].Password)
	}
}

func TestParse_KeepsTheLabelsAfterALineBreakInTheirColumns(t *testing.T) {
	l, err := parseText(t, Options{}, "host,port,tier,country\n192.0.2.1,8080,\"tin\r\ngold\",DE\n")
	require.NoError(t, err)
	require.Equal(t, "DE", l.entries[0].Region)
	require.True(t, term{excluded: []string{"gold"}}.excludes(l.entries[0].Labels.get("tier")))
}

// randomSheet returns a table with notes, in which some rows have a stray quote, and what must become of it.
func randomSheet(random *rand.Rand) (text string, proxies, skipped []int) {
	pick := func(options ...string) string { return options[random.IntN(len(options))] }
	separator := pick(",", ";", "\t")
	end := pick("\n", "\r\n")
	quotesAll := random.IntN(4) == 0
	columns := []string{"host", "port", "user", "pass", "notes", "comment"}
	random.Shuffle(len(columns), func(i, j int) { columns[i], columns[j] = columns[j], columns[i] })
	note := func(lineBreak string) (note string) {
		for range random.IntN(6) {
			note += pick("renew", " ", separator, `"`, "in 2027", "vendor.example ", lineBreak, lineBreak)
		}
		return note
	}

	text = strings.Join(columns, separator) + end
	followsStrayQuote := false
	for n := 1; n <= 12; n++ {
		hasStrayQuote := n > 1 && random.IntN(4) == 0
		lineBreak := pick("\n", end)
		if hasStrayQuote {
			lineBreak = ""
		}
		values := map[string]string{
			"host": fmt.Sprint("192.0.2.", n), "port": "8080", "user": "ann", "pass": "plum",
			"notes": note(lineBreak), "comment": note(lineBreak),
		}
		// A quote before a separator or a line break may just as well close a stray quote. Only the line's address tells,
		// so no such note comes before it, or on the stray quote's own row.
		addressEnd := max(slices.Index(columns, "host"), slices.Index(columns, "port"))
		for i, column := range columns {
			if hasStrayQuote || followsStrayQuote && i < addressEnd {
				values[column] = strings.TrimLeft(values[column], separator+" \"\r\n")
			}
		}
		followsStrayQuote = hasStrayQuote

		var cells []string
		for _, column := range columns {
			cell := values[column]
			if quotesAll || strings.ContainsAny(cell, separator+"\"\n") {
				cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
			}
			cells = append(cells, cell)
		}

		if hasStrayQuote {
			column := pick(columns...)
			word := values[column]
			if column == "notes" || column == "comment" {
				word = "stray"
			}
			cells[slices.Index(columns, column)] = pick(`"`+word, word+`"`)
			skipped = append(skipped, strings.Count(text, "\n")+1)
		} else {
			proxies = append(proxies, n)
		}
		text += strings.Join(cells, separator) + end
	}
	return text, proxies, skipped
}

func TestParse_LosesOnlyTheRowsWithAStrayQuoteOfARandomSheet(t *testing.T) {
	for seed := range uint64(1000) {
		text, wantProxies, wantSkipped := randomSheet(rand.New(rand.NewPCG(seed, 0)))
		l, err := parseText(t, Options{}, text)
		require.NoError(t, err, "seed %d:\n%s", seed, text)
		proxies, skipped := outcomeOf(t, l)
		require.Equal(t, wantProxies, proxies, "seed %d:\n%s", seed, text)
		require.Equal(t, wantSkipped, skipped, "seed %d:\n%s", seed, text)
	}
}
