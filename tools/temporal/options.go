package main

import (
	"flag"
	"os"
	"strings"

	"go.temporal.io/api/enums/v1"
)

// envUISecret has the secret that the Web UI's port requires. Other users could read it in a flag.
const envUISecret = "EGRESSFLEET_UI_SECRET" //nolint:gosec // the name of a variable

// options are the settings of fleet-server.
type options struct {
	port             int
	database         string
	isDurable        bool
	searchAttributes map[string]enums.IndexedValueType
	uiPort           int // 0 for no Web UI
	uiSecret         string
	historyEvents    int // after which the server suggests a new run; only the soak test lowers it
}

// parseOptions exits if args are invalid.
func parseOptions(args []string) options {
	o := options{searchAttributes: map[string]enums.IndexedValueType{}, uiSecret: os.Getenv(envUISecret)}
	flags := flag.NewFlagSet(serverCommand, flag.ExitOnError)
	flags.IntVar(&o.port, "port", 0, "the port for clients")
	flags.StringVar(&o.database, "db-filename", "", "the SQLite database, which is created if it is missing")
	flags.BoolVar(&o.isDurable, "durable", false, "lose no commit if the machine crashes")
	flags.IntVar(&o.uiPort, "ui-port", 0, "the port of the Web UI, which requires the secret in "+envUISecret)
	flags.IntVar(&o.historyEvents, "history-events", 4096, "the length at which a workflow should continue as new")
	flags.Func("search-attribute", "`NAME=TYPE` of a search attribute of a new database", func(text string) (err error) {
		name, kind, _ := strings.Cut(text, "=")
		o.searchAttributes[name], err = enums.IndexedValueTypeFromString(kind)
		return err
	})
	_ = flags.Parse(args)

	if o.port == 0 || o.database == "" {
		flags.Usage()
		os.Exit(2)
	}
	return o
}
