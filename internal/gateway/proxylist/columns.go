package proxylist

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The columns of a line without a header are host and port, or those and user and password.
const (
	addressColumns = 2
	loginColumns   = 4
)

var (
	// notUser matches a country code, a scheme or a comment.
	notUser = regexp.MustCompile(`^([A-Z]{2}|(?i:https?|socks[45]h?)|#.*|//.*)$`)
	// extraColumn matches a country code, a scheme, a date or an empty cell after a password.
	extraColumn = regexp.MustCompile(`[:,;|]([A-Z]{2}|(?i:https?|socks[45]h?)|\d{4}-\d\d-\d\d)$|,$`)

	errUnnamedColumns = errors.New("the meaning of the line's columns is uncertain; add a first line that names them")
	// errNeedsHeader is for a line whose cells suggest no header.
	errNeedsHeader = fmt.Errorf("%w in their order and with their separator, as in user,password,host,port",
		errUnnamedColumns)
)

// findColumns returns the cells of a line that has a host and a port in columns of their own, or nil.
func findColumns(line string, hasScheme bool) (cells []string, separator rune) {
	for _, separator := range columnSeparators {
		cells, err := splitCells(line, separator)
		if err != nil { // nothing says that this is CSV, so the quote is part of the login
			cells = strings.Split(line, string(separator))
		}
		for i := range len(cells) - 1 {
			if f := (fields{host: bracketed(cells[i]), port: cells[i+1]}); (hasScheme || f.qualified()) && f.hasAddress() {
				return cells, separator
			}
		}
	}
	return nil, 0
}

func (f fields) hasAddress() bool {
	_, err := parseAddress(f.host, f.port)
	return err == nil
}

// readColumns reads cells as host and port, with an optional user and password.
func (p parser) readColumns(cells []string, separator rune) (fields, error) {
	f := fields{host: bracketed(cells[0]), port: cells[1]}
	switch {
	case !f.hasAddress():
		return fields{}, errNeedsHeader
	case len(cells) == addressColumns:
		return f, nil
	case len(cells) > loginColumns && separator == ',':
		return fields{}, fmt.Errorf("%w; if the password contains a comma, %w to %s",
			explainColumns(cells, separator), ErrSetFormat, commaLayout.name)
	case len(cells) != loginColumns:
		return fields{}, explainColumns(cells, separator)
	}
	f.user = cells[2]
	f.password = cells[3]
	switch {
	case p.format == commaLayout.name:
		return f, nil
	case p.mayBeReversed(f, separator):
		return fields{}, errNeedsHeader
	case notUser.MatchString(f.user):
		return fields{}, explainColumns(cells, separator)
	}
	return f, nil
}

// mayBeReversed reports whether the third and fourth columns may be the real address.
func (p parser) mayBeReversed(f fields, separator rune) bool {
	orderIsKnown := separator == ',' && p.format == formatAuto // commaLayout is the only one with commas
	reversed := fields{host: f.user, port: f.password}
	return !orderIsKnown && reversed.qualified() && reversed.hasAddress()
}

// isUnknownHeader reports whether a line is four column names that do not end in a user and a
// password. Without this check, the rows below it would be read as if they did.
func isUnknownHeader(line string) bool {
	for _, separator := range strings.TrimSuffix(columnSeparators, " ") {
		cells, _ := splitCells(line, separator)
		if len(cells) != loginColumns || slices.ContainsFunc(cells, isNotColumnName) {
			continue
		}
		h := newHeader(separator, cells, schemeHTTP)
		return !slices.Equal(h.roles[addressColumns:], []role{roleUser, rolePassword})
	}
	return false
}

func isNotColumnName(cell string) bool { return cell == "" || strings.ContainsAny(cell, "0123456789") }

func hasLoginColumns(line string) bool {
	cells, _ := findColumns(line, false)
	return len(cells) == loginColumns
}
