package unum

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"unum.invalid/unum.git/client/go/internal/wire"
)

const declarationsTable = "table_declarations"

// The options of a field's tag.
const (
	optionKey     = "key"
	optionCounter = "counter"
	roleRequests  = "requests"
	roleFailures  = "failures"
	roleSeconds   = "seconds"
)

var numericTypes = []wire.DataType{
	wire.DataType_DATA_TYPE_INT64, wire.DataType_DATA_TYPE_UINT64, wire.DataType_DATA_TYPE_FLOAT64,
}

// declaration has a table's key and counters.
type declaration struct {
	key, counters []string
	// The column of each role.
	roles     map[string]*string
	isPartial bool
}

func (d declaration) exists() bool {
	return len(d.key) > 0 || len(d.counters) > 0
}

// mark gives a column one of the options.
type mark struct {
	column, option string
}

func declare(marks []mark, columns []*wire.Column, isPartial bool) (declaration, error) {
	result := declaration{roles: map[string]*string{}, isPartial: isPartial}
	for _, mark := range marks {
		at := slices.IndexFunc(columns, func(column *wire.Column) bool { return column.Name == mark.column })
		if at < 0 {
			return result, fmt.Errorf("the rows have no column %s; use the name of a field in snake case", mark.column)
		}
		if err := result.add(columns[at], mark.option); err != nil {
			return result, fmt.Errorf("column %s %w", mark.column, err)
		}
	}

	if len(result.roles) > 0 && result.roles[roleRequests] == nil {
		return result, errors.New("the roles failures and seconds need the role requests; name the column that counts them")
	}
	if isPartial && len(result.counters) == 0 {
		return result, errors.New("it is partial, but has no counters; declare one, or omit Partial")
	}
	return result, nil
}

func (d *declaration) add(column *wire.Column, option string) error {
	name := column.Name
	isCounter := slices.Contains(d.counters, name)
	if slices.Contains(d.key, name) || (isCounter && option == optionKey) {
		return errors.New("appears twice among the key and the counters; name it once")
	}

	switch option {
	case optionKey:
		d.key = append(d.key, name)
		return nil
	case optionCounter:
	case roleRequests, roleFailures, roleSeconds:
		for role, other := range d.roles {
			if *other == name {
				return errors.New("has two roles; give it one")
			}
			if role == option {
				return fmt.Errorf("has the role %s, and so has %s; give it to one", role, *other)
			}
		}
		d.roles[option] = &name
	default:
		return fmt.Errorf("has the unknown option %q; use key, counter, requests, failures or seconds", option)
	}

	if !slices.Contains(numericTypes, column.DataType) {
		return errors.New("is a counter, but not a number; use an integer, a float or a time.Duration")
	}
	if !isCounter {
		d.counters = append(d.counters, name)
	}
	return nil
}

type declarationRow struct {
	TableName, KeyColumns, CounterColumns string
	IsPartial                             bool
	Process                               string
	IsFirst, IsLast                       bool
}

type declarationRowWithRoles struct {
	declarationRow
	RequestsColumn, FailuresColumn, SecondsColumn *string
}

// declarations returns the table table_declarations, or nothing if no table is declared.
func declarations(tables []*tableSource, process string, isLast bool) ([]snapshot, error) {
	var plain []declarationRow
	var withRoles []declarationRowWithRoles
	hasRoles := false
	for _, table := range tables {
		own := table.declaration
		if !own.exists() {
			continue
		}
		row := declarationRow{
			TableName:      table.schema.Name,
			KeyColumns:     strings.Join(own.key, ","),
			CounterColumns: strings.Join(own.counters, ","),
			IsPartial:      own.isPartial,
			Process:        process,
			IsFirst:        !table.isAcknowledged,
			IsLast:         isLast,
		}
		plain = append(plain, row)
		withRoles = append(withRoles,
			declarationRowWithRoles{row, own.roles[roleRequests], own.roles[roleFailures], own.roles[roleSeconds]})
		hasRoles = hasRoles || len(own.roles) > 0
	}

	switch {
	case hasRoles:
		table, err := snapshotOf(declarationsTable, withRoles)
		return []snapshot{table}, err
	case len(plain) > 0:
		table, err := snapshotOf(declarationsTable, plain)
		return []snapshot{table}, err
	default:
		return nil, nil
	}
}
