package sqlitefile

import (
	"context"
	"database/sql"
	"slices"
)

// The kinds of object that need their own treatment, as SQLite names them.
const (
	kindTable   = "table"
	kindVirtual = "virtual"
	kindTrigger = "trigger"
)

// Schema describes the tables, indexes and triggers of a database.
type Schema struct {
	objects []object // in the order of their creation
	columns []column
}

type object struct {
	kind, name string
	table      string // to which it belongs; for a table, its own name
	statement  string // that creates it
}

type column struct {
	table, name string
	keyPosition int  // in the primary key, from 1; otherwise 0
	computed    bool // by SQLite, so it cannot be written
	required    bool // an INSERT must give its value
}

func (c column) String() string { return c.table + "." + c.name }

// ReadSchema returns the schema of the database at path.
func ReadSchema(ctx context.Context, path string) (Schema, error) {
	db, err := open(path, "ro")
	if err != nil {
		return Schema{}, err
	}
	defer db.Close()
	objects, err := readObjects(ctx, db)
	if err != nil {
		return Schema{}, err
	}
	if len(objects) == 0 {
		return Schema{}, ErrNoTables
	}
	columns, err := readColumns(ctx, db)
	return Schema{objects: objects, columns: columns}, err
}

// readObjects leaves out what SQLite creates by itself, such as the shadow tables that store a virtual table.
func readObjects(ctx context.Context, db *sql.DB) (objects []object, _ error) {
	rows, err := db.QueryContext(ctx, `
		SELECT coalesce(t.type, s.type) AS kind, s.name, s.tbl_name, s.sql
		FROM sqlite_schema s LEFT JOIN pragma_table_list t ON t.name = s.name
		WHERE kind != 'shadow' AND s.name NOT GLOB 'sqlite_*'
		ORDER BY s.rowid`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var o object
		if err := rows.Scan(&o.kind, &o.name, &o.table, &o.statement); err != nil {
			return nil, err
		}
		objects = append(objects, o)
	}
	return objects, rows.Err()
}

func readColumns(ctx context.Context, db *sql.DB) (columns []column, _ error) {
	rows, err := db.QueryContext(ctx, `
		SELECT t.name, c.name, c.pk, c.hidden != 0, c.hidden = 0 AND c."notnull" AND c.dflt_value IS NULL
		FROM pragma_table_list t, pragma_table_xinfo(t.name) c
		WHERE t.type IN ('table', 'virtual') AND t.name NOT GLOB 'sqlite_*'
		ORDER BY t.name, c.cid`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var c column
		if err := rows.Scan(&c.table, &c.name, &c.keyPosition, &c.computed, &c.required); err != nil {
			return nil, err
		}
		columns = append(columns, c)
	}
	return columns, rows.Err()
}

func (s Schema) has(name string) bool {
	return slices.ContainsFunc(s.objects, func(o object) bool { return o.name == name })
}

// columnsNotIn returns the columns of s that other lacks, or defines differently. It ignores their declared types,
// which SQLite does not enforce.
func (s Schema) columnsNotIn(other Schema) []column {
	return slices.DeleteFunc(slices.Clone(s.columns), func(c column) bool { return slices.Contains(other.columns, c) })
}
