package proxylist

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// columnFields maps column names, without separators, to fields. Other columns become labels.
var columnFields = map[string]string{
	"host": "host", "hostname": "host", "ip": "host", "ipaddress": "host", "address": "host", "proxyaddress": "host",
	"port": "port",
	"user": "user", "username": "user", "login": "user",
	"pass": "password", "password": "password",
	"scheme": "scheme", "protocol": "scheme",
}

var columnSeparators = strings.NewReplacer(" ", "", "_", "", "-", "")

// csvHeader describes the columns of a CSV list.
type csvHeader struct {
	names  []string
	fields []string // "" for a label
	scheme string   // for rows without one
}

// parseHeader reports false unless line names a host column and a port column.
func parseHeader(line, scheme string) (csvHeader, bool) {
	names, err := splitCSV(strings.ToLower(line))
	h := csvHeader{names: names, scheme: scheme}
	for _, name := range names {
		h.fields = append(h.fields, columnFields[columnSeparators.Replace(name)])
	}
	return h, err == nil && slices.Contains(h.fields, "host") && slices.Contains(h.fields, "port")
}

func (h csvHeader) parseRow(line string) (Entry, error) {
	cells, err := splitCSV(line)
	if err != nil {
		return Entry{}, err
	}
	if len(cells) != len(h.names) {
		return Entry{}, fmt.Errorf("the row has %d columns, but the header has %d", len(cells), len(h.names))
	}
	values, labels := map[string]string{}, map[string]string{}
	for i, cell := range cells {
		if field := h.fields[i]; field != "" {
			values[field] = cmp.Or(values[field], cell)
		} else if h.names[i] != "" && cell != "" {
			labels[h.names[i]] = cell
		}
	}
	scheme, err := parseScheme(cmp.Or(values["scheme"], h.scheme))
	if err != nil {
		return Entry{}, err
	}
	f := fields{host: values["host"], port: values["port"], user: values["user"], password: values["password"]}
	if unbracketedIPv6(f.host) {
		f.host = "[" + f.host + "]"
	}
	e, err := f.entry(scheme)
	e.Region, e.Labels = cmp.Or(labels["region"], labels["country"]), labels
	return e, err
}

// splitCSV reads one line at a time, so that an open quote cannot swallow the following rows.
func splitCSV(line string) ([]string, error) {
	reader := csv.NewReader(strings.NewReader(line))
	reader.TrimLeadingSpace = true
	cells, err := reader.Read()
	if err != nil {
		return nil, errors.New("the row has a misplaced quote; quote the whole cell and double the quotes inside it")
	}
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	return cells, nil
}
