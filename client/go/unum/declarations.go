package unum

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"unum.invalid/unum.git/client/go/internal/rows"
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

// declare reads the options of the fields' tags.
func declare(fields []rows.Field, columns []*wire.Column) (declaration, error) {
	result := declaration{roles: map[string]*string{}}
	for at, field := range fields {
		if err := result.add(columns[at], field.Options); err != nil {
			return result, fmt.Errorf("column %s %w", field.Column, err)
		}
	}
	if len(result.roles) > 0 && result.roles[roleRequests] == nil {
		return result, errors.New("the roles failures and seconds need the role requests; tag the column that counts them")
	}
	return result, nil
}

func (d *declaration) add(column *wire.Column, options []string) error {
	var isKey, isCounter, hasRole bool
	for _, option := range options {
		switch option {
		case optionKey:
			isKey = true
		case optionCounter:
			isCounter = true
		case roleRequests, roleFailures, roleSeconds:
			if hasRole {
				return errors.New("has two roles; give it one")
			}
			if other := d.roles[option]; other != nil {
				return fmt.Errorf("has the role %s, and so has %s; give it to one", option, *other)
			}
			d.roles[option] = &column.Name
			isCounter, hasRole = true, true
		default:
			return fmt.Errorf("has the unknown option %q; use key, counter, requests, failures or seconds", option)
		}
	}

	switch {
	case isKey && isCounter:
		return errors.New("is both in the key and a counter; choose one")
	case isKey:
		d.key = append(d.key, column.Name)
	case isCounter && !slices.Contains(numericTypes, column.DataType):
		return errors.New("is a counter, but not a number; use an integer, a float or a time.Duration")
	case isCounter:
		d.counters = append(d.counters, column.Name)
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
