package unum

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"unum.invalid/unum.git/client/go/internal/hostinfo"
	"unum.invalid/unum.git/client/go/internal/rows"
	"unum.invalid/unum.git/client/go/internal/wire"
)

// A push has up to 64 tables, including node_info and config.
const tablesMax = 62

// Table declares a table. Start reports any mistake in it.
type Table struct {
	schema    *wire.TableSchema
	marks     []mark
	isPartial bool
	fill      func(context.Context, *rows.Buffer) error
	err       error
}

// NewTable publishes the rows that provider returns as cluster_NAME. The node calls it before each push, and reads the
// rows after it has returned, so they must not share slices or maps that other goroutines change.
//
// R is a struct, or a pointer to one. Each exported field is a column, named in snake case unless its tag has a name.
// The tag's options are key, counter, and the roles requests, failures and seconds. The tag "-" omits a field.
//
//	type Route struct {
//		Path   string        `unum:"route,key"`
//		Calls  uint64        `unum:",requests"`
//		Errors uint64        `unum:",failures"`
//		Time   time.Duration `unum:"seconds,seconds"`
//	}
//
// The table keeps its last rows and turns stale if a value cannot be stored, or if the provider panics or takes over
// half the interval (at least 1 second, and at most 10). The provider is never called while an earlier call runs.
func NewTable[R any](name string, provider func() []R) *Table {
	if provider == nil {
		return NewTableContext[R](name, nil)
	}
	return NewTableContext(name, func(context.Context) ([]R, error) { return provider(), nil })
}

// NewTableContext is like NewTable for a provider that can fail or block. Its error makes the table stale, and appears
// in cluster_agents. Its context ends when the node no longer waits for the rows.
func NewTableContext[R any](name string, provider func(context.Context) ([]R, error)) *Table {
	table := &Table{schema: &wire.TableSchema{Name: name}}
	if provider == nil {
		table.err = errors.New("the provider is nil; pass a function that returns the rows")
		return table
	}
	encoder, err := rows.NewEncoder[R]()
	if err != nil {
		table.err = err
		return table
	}

	table.schema.Columns = encoder.Columns
	for _, field := range encoder.Fields {
		for _, option := range field.Options {
			table.mark(option, field.Column)
		}
	}
	table.fill = func(ctx context.Context, buffer *rows.Buffer) error {
		values, err := provider(ctx)
		if err != nil {
			return err
		}
		return encoder.Encode(buffer, values)
	}
	return table
}

// Key adds columns to the key, which identifies a row within the node. Like Counters and Roles, it takes the place of
// tags for a row type that cannot have them.
func (t *Table) Key(columns ...string) *Table {
	return t.mark(optionKey, columns...)
}

// Counters declares columns that start at zero with the node and with each new key, and never decrease.
func (t *Table) Counters(columns ...string) *Table {
	return t.mark(optionCounter, columns...)
}

// Roles names the counters of requests, of their failures and of their total seconds, which a rollout's guard compares.
// The last two may be empty.
func (t *Table) Roles(requests, failures, seconds string) *Table {
	for _, role := range []mark{{requests, roleRequests}, {failures, roleFailures}, {seconds, roleSeconds}} {
		if role.column != "" {
			t.mark(role.option, role.column)
		}
	}
	return t
}

// Partial declares that the table omits some keys, as a top ten does, so that a new key may have older counts.
func (t *Table) Partial() *Table {
	t.isPartial = true
	return t
}

func (t *Table) mark(option string, columns ...string) *Table {
	for _, column := range columns {
		t.marks = append(t.marks, mark{column, option})
	}
	return t
}

func (t *Table) addTo(node *Node) error {
	name := t.schema.GetName()
	if err := rows.CheckTableName(name); err != nil {
		return err
	}
	if t.err != nil {
		return fmt.Errorf("table %s: %w", name, t.err)
	}
	for _, column := range t.schema.Columns {
		if err := rows.CheckColumnName(column.Name); err != nil {
			return fmt.Errorf("table %s: %w", name, err)
		}
	}
	declared, err := declare(t.marks, t.schema.Columns, t.isPartial)
	if err != nil {
		return fmt.Errorf("table %s: %w", name, err)
	}
	if slices.ContainsFunc(node.tables, func(other *tableSource) bool { return other.schema.Name == name }) {
		return fmt.Errorf("table %s is registered twice; give each table its own name", name)
	}

	node.tables = append(node.tables, &tableSource{schema: t.schema, declaration: declared, fill: t.fill})
	return nil
}

// checkTables checks the program's tables as a whole.
func checkTables(tables []*tableSource) error {
	limit := tablesMax
	if slices.ContainsFunc(tables, func(table *tableSource) bool { return table.declaration.exists() }) {
		limit--
		if slices.ContainsFunc(tables, func(table *tableSource) bool { return table.schema.Name == declarationsTable }) {
			return fmt.Errorf("a node with keys or counters needs the table name %s; choose another", declarationsTable)
		}
	}
	if len(tables) > limit {
		return fmt.Errorf("the node has %d tables; the limit is %d", len(tables), limit)
	}
	return nil
}

func (n *Node) addNodeInfo() error {
	var collector hostinfo.Collector
	table := NewTable("node_info", func() []hostinfo.Row {
		row := collector.Read()
		row.NodeType, row.ID = n.config.Type, n.config.ID
		row.IP, row.Version = n.description.Ip, n.config.Version
		return []hostinfo.Row{row}
	})
	n.tables = append(n.tables, &tableSource{schema: table.schema, fill: table.fill})
	return table.err
}
