package rows

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"unum.invalid/unum.git/client/go/internal/wire"
)

// How MySQL shows a time.
const timeLayout = "2006-01-02 15:04:05.000000"

var errMismatch = errors.New("mismatch")

var nullableKinds = []reflect.Kind{reflect.Pointer, reflect.Interface, reflect.Slice, reflect.Map}

// Decode converts a result's rows, each of which has one value per column. R is a struct or map[string]any.
// It calls the program's unmarshaling methods, which can panic.
func Decode[R any](columns []*wire.ResultColumn, rows [][]*wire.Value) ([]R, error) {
	decoded := make([]R, len(rows))
	if maps, ok := any(decoded).([]map[string]any); ok {
		for number, row := range rows {
			maps[number] = make(map[string]any, len(columns))
			for at, column := range columns {
				maps[number][column.Name] = native(row[at])
			}
		}
		return decoded, nil
	}

	fields, err := Fields(reflect.TypeFor[R]())
	if err != nil {
		return nil, err
	}
	all := reflect.ValueOf(decoded)
	for _, field := range fields {
		at := slices.IndexFunc(columns, func(c *wire.ResultColumn) bool { return strings.EqualFold(c.Name, field.Column) })
		if at < 0 && field.goType.Kind() == reflect.Pointer {
			continue
		}
		if at < 0 {
			const remedy = "select it, name one with AS, or make the field a pointer"
			return nil, fmt.Errorf("the result has no column %s for the field %s; %s", field.Column, field.goName, remedy)
		}

		for number, row := range rows {
			err := assign(all.Index(number).FieldByIndex(field.index), native(row[at]), columns[at].IsNumeric)
			if errors.Is(err, errMismatch) {
				const format = "this %s does not fit %s; change the type of %s"
				err = fmt.Errorf(format, columns[at].SqlType, field.goType, field.goName)
			}
			if err != nil {
				return nil, fmt.Errorf("row %d, column %s: %w", number+1, field.Column, err)
			}
		}
	}
	return decoded, nil
}

// native returns nil, a bool, an int64, a uint64, a float64, a string, a []byte or a time.Time.
func native(value *wire.Value) any {
	switch kind := value.GetKind().(type) {
	case *wire.Value_BoolValue:
		return kind.BoolValue
	case *wire.Value_Int64Value:
		return kind.Int64Value
	case *wire.Value_Uint64Value:
		return kind.Uint64Value
	case *wire.Value_Float64Value:
		return kind.Float64Value
	case *wire.Value_TextValue:
		return kind.TextValue
	case *wire.Value_BytesValue:
		return slices.Clone(kind.BytesValue)
	case *wire.Value_TimestampUs:
		return time.UnixMicro(kind.TimestampUs).UTC()
	default:
		return nil
	}
}

// assign stores a native value in a field that is still zero.
func assign(field reflect.Value, value any, isNumeric bool) error {
	kind := field.Kind()
	if value == nil {
		if slices.Contains(nullableKinds, kind) || field.Type() == timeType {
			return nil
		}
		return fmt.Errorf("NULL does not fit %s; make the field a pointer, or use COALESCE", field.Type())
	}
	if kind == reflect.Pointer {
		field.Set(reflect.New(field.Type().Elem()))
		return assign(field.Elem(), value, isNumeric)
	}

	text, isText := value.(string)
	switch target := field.Addr().Interface().(type) {
	case *any:
		*target = value
		return nil
	case *error:
		*target = errors.New(shown(value))
		return nil
	case *time.Time:
		return assignTime(target, value)
	case *time.Duration:
		seconds, err := strconv.ParseFloat(digits(value, isNumeric), 64)
		nanoseconds := math.Round(seconds * float64(time.Second))
		if err != nil || !(math.Abs(nanoseconds) < math.MaxInt64) {
			return errMismatch
		}
		*target = time.Duration(nanoseconds)
		return nil
	case encoding.TextUnmarshaler:
		return target.UnmarshalText([]byte(shown(value)))
	case *json.RawMessage:
		return json.Unmarshal([]byte(shown(value)), target)
	}

	switch {
	case kind == reflect.String:
		field.SetString(shown(value))
		return nil
	case kind == reflect.Slice && field.Type().Elem().Kind() == reflect.Uint8:
		field.SetBytes([]byte(shown(value)))
		return nil
	case kind == reflect.Bool || field.CanInt() || field.CanUint() || field.CanFloat():
		return assignNumber(field, digits(value, isNumeric))
	case isText:
		return json.Unmarshal([]byte(text), field.Addr().Interface())
	default:
		return errMismatch
	}
}

// assignTime also accepts the text of a DATE or DATETIME, which is in UTC.
func assignTime(target *time.Time, value any) error {
	switch value := value.(type) {
	case time.Time:
		*target = value
		return nil
	case string:
		for _, layout := range []string{time.DateTime, time.DateOnly, time.RFC3339} {
			if parsed, err := time.Parse(layout, value); err == nil {
				*target = parsed
				return nil
			}
		}
	}
	return errMismatch
}

func assignNumber(field reflect.Value, digits string) error {
	if field.CanFloat() {
		number, err := strconv.ParseFloat(digits, field.Type().Bits())
		if err != nil {
			return errMismatch
		}
		field.SetFloat(number)
		return nil
	}

	// A DECIMAL such as 12.00 is an integer too.
	if whole, fraction, _ := strings.Cut(digits, "."); strings.Trim(fraction, "0") == "" {
		digits = whole
	}
	switch {
	case field.CanInt():
		number, err := strconv.ParseInt(digits, 10, field.Type().Bits())
		if err != nil {
			return errMismatch
		}
		field.SetInt(number)
	case field.CanUint():
		number, err := strconv.ParseUint(digits, 10, field.Type().Bits())
		if err != nil {
			return errMismatch
		}
		field.SetUint(number)
	case digits == "0" || digits == "1":
		field.SetBool(digits == "1")
	default:
		return errMismatch
	}
	return nil
}

// digits returns a number in decimal notation, or "" for any other value.
func digits(value any, isNumeric bool) string {
	switch value := value.(type) {
	case bool:
		if value {
			return "1"
		}
		return "0"
	case int64, uint64, float64:
		return shown(value)
	case string:
		if isNumeric {
			return value
		}
	}
	return ""
}

func shown(value any) string {
	switch value := value.(type) {
	case string:
		return value
	case []byte:
		return string(value)
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64)
	case time.Time:
		return value.Format(timeLayout)
	default:
		return fmt.Sprint(value)
	}
}
