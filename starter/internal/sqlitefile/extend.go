package sqlitefile

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// externalContent matches a full-text index that holds no data of its own, and so can be built again.
// See https://sqlite.org/fts5.html#external_content_tables.
var externalContent = regexp.MustCompile(`(?is)USING\s+fts5.*\bcontent\s*=\s*['"]?\w`)

// Extend gives the database at path the tables and columns of target that it lacks, with their indexes and triggers.
// If it lacks none, Extend writes nothing.
//
// Extend only adds, so that a program that knows the old schema can still use the database. It fails if target needs
// more than that. It uses one transaction, so an error, a full disk or a kill leaves the database as it was.
func Extend(ctx context.Context, path string, target Schema) error {
	current, err := ReadSchema(ctx, path)
	if err != nil {
		return err
	}
	if len(target.columnsNotIn(current)) == 0 {
		return nil
	}
	if err := checkOnlyAdds(current, target); err != nil {
		return err
	}
	return execute(ctx, path, planExtension(current, target))
}

func checkOnlyAdds(current, target Schema) error {
	// What looks like one removed column and one new column may be a renamed one, whose data would be left behind.
	if removed := current.columnsNotIn(target); len(removed) > 0 {
		return fmt.Errorf("the new schema removes or changes the column %s", removed[0])
	}
	for _, c := range target.columnsNotIn(current) {
		needsValue := c.required || c.keyPosition > 0
		if needsValue && current.has(c.table) {
			return fmt.Errorf("the new column %s needs a value for each existing row", c)
		}
	}
	for _, o := range slices.Concat(current.objects, target.objects) {
		if o.kind == kindVirtual && !externalContent.MatchString(o.statement) {
			return fmt.Errorf("the virtual table %s cannot be built again from another table", o.name)
		}
	}
	return nil
}

// planExtension returns the statements that turn current into target.
func planExtension(current, target Schema) []string {
	gainsColumns := map[string]bool{}
	for _, c := range target.columnsNotIn(current) {
		gainsColumns[c.table] = true
	}
	var tables, dependents []string
	for _, o := range target.objects {
		name := quote(o.name)
		switch o.kind {
		case kindTable:
			if !current.has(o.name) {
				tables = append(tables, o.statement)
			} else if gainsColumns[o.name] {
				tables = append(tables, planReplacement(current, o)...)
			}
		case kindVirtual: // it refers to rows by their rowids, which change when their table is replaced
			rebuild := fmt.Sprintf("INSERT INTO %s (%[1]s) VALUES ('rebuild')", name)
			dependents = append(dependents, "DROP TABLE IF EXISTS "+name, o.statement, rebuild)
		case kindTrigger:
			dependents = append(dependents, "DROP TRIGGER IF EXISTS "+name, o.statement)
		default:
			if !current.has(o.name) || gainsColumns[o.table] {
				dependents = append(dependents, o.statement)
			}
		}
	}
	return slices.Concat(tables, dependents)
}

// planReplacement moves a table's rows to its new definition, because ALTER TABLE cannot add a stored generated column.
// The table loses its indexes and triggers.
func planReplacement(current Schema, table object) []string {
	var written []string
	for _, c := range current.columns {
		if c.table == table.name && !c.computed {
			written = append(written, quote(c.name))
		}
	}
	columns := strings.Join(written, ", ")
	name := quote(table.name)
	return []string{
		fmt.Sprintf("CREATE TABLE rows_being_moved AS SELECT %s FROM %s", columns, name),
		"DROP TABLE " + name,
		table.statement,
		fmt.Sprintf("INSERT INTO %s (%s) SELECT * FROM rows_being_moved", name, columns),
		"DROP TABLE rows_being_moved",
	}
}

// execute runs the statements in one transaction.
func execute(ctx context.Context, path string, statements []string) error {
	db, err := open(path, "rw")
	if err != nil {
		return err
	}
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after Commit
	for _, statement := range statements {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return tx.Commit()
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
