// Package rows maps between Go structs and the rows of tables and results.
package rows

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Field is a struct field that stands for a column.
type Field struct {
	Column string
	// The words that follow the name in the tag.
	Options []string

	goName string
	goType reflect.Type
	index  []int
}

// Fields lists the exported fields of a struct, including those of embedded structs.
func Fields(row reflect.Type) ([]Field, error) {
	if row.Kind() != reflect.Struct {
		return nil, fmt.Errorf("the row type %s is not a struct; declare one with a field for each column", row)
	}
	fields, err := appendFields(nil, row, nil)
	if err != nil {
		return nil, err
	}

	for at, field := range fields {
		if slices.ContainsFunc(fields[:at], func(earlier Field) bool { return earlier.Column == field.Column }) {
			return nil, fmt.Errorf("two fields of %s are the column %s; rename one with a tag", row, field.Column)
		}
	}
	return fields, nil
}

func appendFields(fields []Field, row reflect.Type, outer []int) (_ []Field, err error) {
	for field := range row.Fields() {
		tag := field.Tag.Get("unum")
		if tag == "-" {
			continue
		}
		index := slices.Concat(outer, field.Index)

		if field.Anonymous && tag == "" && field.Type.Kind() == reflect.Pointer {
			const remedy = "embed a struct instead, or give it a tag"
			return nil, fmt.Errorf("%s embeds the pointer %s; %s", row, field.Type, remedy)
		}
		// An embedded time.Time or netip.Addr is one value, and has no fields to contribute.
		isValue := reflect.PointerTo(field.Type).Implements(textMarshalerType)
		if field.Anonymous && tag == "" && field.Type.Kind() == reflect.Struct && !isValue {
			if fields, err = appendFields(fields, field.Type, index); err != nil {
				return nil, err
			}
			continue
		}
		if !field.IsExported() {
			if tag != "" {
				return nil, fmt.Errorf("field %s of %s has a tag, but is not exported; capitalize it", field.Name, row)
			}
			continue
		}

		words := strings.Split(tag, ",")
		if words[0] == "" {
			words[0] = snakeCase(field.Name)
		}
		fields = append(fields, Field{words[0], words[1:], field.Name, field.Type, index})
	}
	return fields, nil
}
