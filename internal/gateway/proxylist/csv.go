package proxylist

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// columnSeparators are tried in this order. A space stands for any run of white space.
const columnSeparators = ",;\t| "

// splitCells reads one row. multiline.go decides which lines belong to it.
func splitCells(line string, separator rune) (cells []string, err error) {
	switch {
	case strings.Contains(line, `"`):
		reader := csv.NewReader(strings.NewReader(line))
		reader.Comma = separator
		reader.TrimLeadingSpace = separator != '\t' // trimming would drop empty cells
		if cells, err = reader.Read(); err != nil {
			return nil, errors.New("the row has a misplaced quote; quote the whole cell and double the quotes inside it")
		}
	case separator == ' ':
		cells = strings.Fields(line)
	default:
		cells = strings.Split(line, string(separator))
	}
	for i := range cells {
		cells[i] = trim(cells[i])
	}
	return cells, nil
}

// isRow reports whether line has an address in the columns where h expects one.
func (p parser) isRow(h *header, line string) bool {
	if h.isSpacedWithoutPort() {
		if _, err := p.parseLine(trim(line)); err == nil {
			return false // what follows the space is a change-IP link
		}
	}
	cells, err := splitCells(line, h.separator)
	if err != nil {
		cells = strings.Split(line, string(h.separator))
	}
	return p.hasAddressCells(h, cells)
}

func (p parser) hasAddressCells(h *header, cells []string) bool {
	host, port := h.column(roleHost), h.column(rolePort)
	if len(cells) <= max(host, port, 1) {
		return false
	}
	var err error
	if port < 0 {
		_, err = p.parseLine(cells[host])
	} else {
		_, err = parseAddress(bracketed(cells[host]), cells[port])
	}
	return err == nil
}

// parseRow parses a line below a header. The entry has no ID.
func (p parser) parseRow(h *header, line string) (Entry, error) {
	cells, err := splitCells(line, h.separator)
	if err != nil {
		return Entry{}, err
	}
	values, labels, err := h.sortCells(cells)
	if err != nil {
		return Entry{}, err
	}
	if p.scheme, err = parseScheme(cmp.Or(values[roleScheme], schemeOfType(labels), h.scheme)); err != nil {
		return Entry{}, err
	}
	f := fields{
		host: bracketed(values[roleHost]), port: values[rolePort],
		user: values[roleUser], password: dropLink(values[rolePassword]),
	}
	if err := checkLoginText(f.user + f.password); err != nil {
		return Entry{}, err
	}
	var e Entry
	if h.has(rolePort) {
		e, err = f.entry(p.scheme)
	} else {
		e, err = p.parseAddressCell(f)
	}
	e.Region, e.Labels = cmp.Or(labels.get("region"), labels.get("country"), labels.get("countrycode")), labels
	return e, err
}

// sortCells returns a row's value for each role, and its labels.
func (h *header) sortCells(cells []string) (values [roleCount]string, labels *Labels, err error) {
	if len(cells) != len(h.names) {
		return values, nil, fmt.Errorf("the row has %d columns, but the header has %d; give it one cell for each, "+
			"and quote a cell that contains the separator", len(cells), len(h.names))
	}
	labelCells := make([]string, 0, len(h.labels))
	for i, cell := range cells {
		switch r := h.roles[i]; {
		case r == roleLabel:
			// Labels keeps line feeds between its cells. With a comma, each line is an item that a token can exclude.
			labelCells = append(labelCells, strings.ReplaceAll(cell, "\n", ", "))
		case values[r] == "":
			values[r] = cell
		case r != roleHost && cell != "" && cell != values[r]: // header.check covers the host
			return values, nil, fmt.Errorf("columns %d and %d have the same meaning, but differ; rename one in the header",
				h.column(r)+1, i+1)
		}
	}
	return values, newLabels(h.labels, labelCells), nil
}

// parseAddressCell parses a row whose host cell holds a whole line, such as host:port or a URL.
func (p parser) parseAddressCell(f fields) (Entry, error) {
	e, err := p.parseLine(f.host)
	switch {
	case err != nil || f.user+f.password == "":
		return e, err
	case e.User+e.Password != "" && (e.User != f.user || e.Password != f.password):
		return Entry{}, errors.New("the row has two different logins; remove one")
	}
	e.User = f.user
	e.Password = f.password
	return e, e.validateLogin()
}

// schemeOfType reads a column that holds the protocol in some exports, and a word such as
// "residential" in others. It ignores HTTPS, which there usually means a plain proxy that can tunnel.
func schemeOfType(labels *Labels) string {
	for _, column := range []string{"type", "proxytype", "proto", "protocols"} {
		value := fold(labels.get(column))
		if slices.Contains([]string{schemeHTTP, "socks", "socks4", "socks4a", schemeSOCKS, "socks5h"}, value) {
			return value
		}
	}
	return ""
}

func bracketed(host string) string {
	if isIPv6(host) {
		return "[" + host + "]"
	}
	return host
}
