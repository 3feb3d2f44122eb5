// Package sqlitefile copies, checks and extends the file of an SQLite database, without knowing its tables.
package sqlitefile

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"path/filepath"
	"strings"
	"syscall"

	_ "modernc.org/sqlite" // the driver that Temporal's server uses too
)

// open never creates a database. The timeout covers the moments for which a writer locks out readers.
func open(path, mode string) (*sql.DB, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	query := url.Values{"mode": {mode}, "_pragma": {"busy_timeout(20000)"}}
	return sql.Open("sqlite", (&url.URL{Scheme: "file", Path: path, RawQuery: query.Encode()}).String())
}

// Copy writes a consistent copy of the database at path to the new file to. Another process may be writing to the
// database. The copy needs no write-ahead log.
func Copy(ctx context.Context, path, to string) error {
	to, err := filepath.Abs(to) // or a name that starts with "file:" would be taken for a URI
	if err != nil {
		return err
	}
	db, err := open(path, "ro")
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, "VACUUM INTO ?", to)
	return errors.Join(err, db.Close())
}

// ErrNoTables is the error of Check for a database that is intact, but empty.
var ErrNoTables = errors.New("it has no tables")

// Check reads the whole database at path, and returns the first damage that it finds.
func Check(ctx context.Context, path string) error {
	db, err := open(path, "ro")
	if err != nil {
		return err
	}
	defer db.Close()
	var result string
	if err := db.QueryRowContext(ctx, "PRAGMA integrity_check(1)").Scan(&result); err != nil {
		return err
	}
	if result != "ok" {
		return errors.New(result)
	}
	var tables int
	if err := db.QueryRowContext(ctx, "SELECT count(*) FROM sqlite_schema").Scan(&tables); err != nil {
		return err
	}
	if tables == 0 { // SQLite takes an empty file for a new database
		return ErrNoTables
	}
	return nil
}

// IsDiskFull reports whether err comes from a full disk. It goes by the text, which may be quoted from the log of
// another process.
func IsDiskFull(err error) bool {
	text := err.Error()
	return strings.Contains(text, "database or disk is full") || strings.Contains(text, syscall.ENOSPC.Error())
}

// MergeLog writes the write-ahead log of the database at path into its file. SQLite removes the log unless another
// process has the database open.
func MergeLog(ctx context.Context, path string) error {
	db, err := open(path, "rw")
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, "PRAGMA wal_checkpoint(TRUNCATE)")
	return errors.Join(err, db.Close())
}
