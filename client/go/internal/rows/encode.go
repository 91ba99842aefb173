package rows

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"

	"google.golang.org/protobuf/proto"

	"unum.invalid/unum.git/client/go/internal/wire"
)

const columnsMax = 512

var (
	timeType          = reflect.TypeFor[time.Time]()
	durationType      = reflect.TypeFor[time.Duration]()
	errorType         = reflect.TypeFor[error]()
	textMarshalerType = reflect.TypeFor[encoding.TextMarshaler]()
	jsonMarshalerType = reflect.TypeFor[json.Marshaler]()
)

// valueEncoder adds one addressable value to a buffer.
type valueEncoder func(*Buffer, reflect.Value) error

// Encoder encodes rows of type R, which is a struct or a pointer to one.
type Encoder[R any] struct {
	Fields  []Field
	Columns []*wire.Column

	encoders []valueEncoder
}

// NewEncoder fails if R cannot be a table's row.
func NewEncoder[R any]() (*Encoder[R], error) {
	row := reflect.TypeFor[R]()
	if row.Kind() == reflect.Pointer {
		row = row.Elem()
	}
	fields, err := Fields(row)
	if err != nil {
		return nil, err
	}
	if len(fields) == 0 || len(fields) > columnsMax {
		return nil, fmt.Errorf("%s has %d exported fields; use 1 to %d", row, len(fields), columnsMax)
	}

	encoder := &Encoder[R]{Fields: fields}
	for _, field := range fields {
		dataType, encode, err := encoderOf(field.goType)
		if err != nil {
			return nil, fmt.Errorf("field %s: %w; omit it with the tag `unum:\"-\"`", field.goName, err)
		}
		kind := field.goType.Kind()
		isNullable := kind == reflect.Pointer || kind == reflect.Interface || field.goType == timeType
		column := &wire.Column{Name: field.Column, DataType: dataType, Nullable: isNullable}
		encoder.Columns = append(encoder.Columns, column)
		encoder.encoders = append(encoder.encoders, encode)
	}
	return encoder, nil
}

// Encode adds rows to buffer. It calls the program's marshaling methods, which can panic.
func (e *Encoder[R]) Encode(buffer *Buffer, rows []R) error {
	all := reflect.ValueOf(rows)
	for number := range rows {
		row := reflect.Indirect(all.Index(number))
		if !row.IsValid() {
			return fmt.Errorf("row %d is nil; leave it out", number+1)
		}
		for at, encode := range e.encoders {
			if err := encode(buffer, row.FieldByIndex(e.Fields[at].index)); err != nil {
				return fmt.Errorf("row %d, column %s: %w", number+1, e.Fields[at].Column, err)
			}
		}
		if err := buffer.EndRow(); err != nil {
			return err
		}
	}
	return nil
}

// Parameters converts the arguments of a query, as it would the fields of a row.
func Parameters(arguments []any) ([]*wire.Value, error) {
	var buffer Buffer
	for at, argument := range arguments {
		if argument == nil {
			buffer.Null()
			continue
		}
		value := reflect.New(reflect.TypeOf(argument)).Elem()
		value.Set(reflect.ValueOf(argument))
		_, encode, err := encoderOf(value.Type())
		if err == nil {
			err = encode(&buffer, value)
		}
		if err != nil {
			return nil, fmt.Errorf("argument %d: %w", at+1, err)
		}
	}

	var row wire.Row
	err := proto.Unmarshal(buffer.row, &row)
	return row.Values, err
}

func encoderOf(goType reflect.Type) (wire.DataType, valueEncoder, error) {
	kind, withMethods := goType.Kind(), reflect.PointerTo(goType)
	switch {
	case kind == reflect.Pointer && goType.Elem().Kind() == reflect.Pointer:
		return 0, nil, fmt.Errorf("%s is a pointer to a pointer", goType)
	case kind == reflect.Pointer:
		dataType, encode, err := encoderOf(goType.Elem())
		return dataType, nullable(func(b *Buffer, v reflect.Value) error { return encode(b, v.Elem()) }), err
	case goType == timeType:
		return wire.DataType_DATA_TYPE_TIMESTAMP, encodeTime, nil
	case goType == durationType:
		return wire.DataType_DATA_TYPE_FLOAT64, encodeDuration, nil
	case goType == errorType:
		return wire.DataType_DATA_TYPE_TEXT, nullable(encodeError), nil
	case withMethods.Implements(textMarshalerType):
		return wire.DataType_DATA_TYPE_TEXT, encodeMarshaledText, nil
	case kind == reflect.Slice && goType.Elem().Kind() == reflect.Uint8 && !withMethods.Implements(jsonMarshalerType):
		return wire.DataType_DATA_TYPE_BYTES, encodeBytes, nil
	}

	switch kind {
	case reflect.Bool:
		return wire.DataType_DATA_TYPE_BOOL, encodeBool, nil
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return wire.DataType_DATA_TYPE_INT64, encodeInt, nil
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return wire.DataType_DATA_TYPE_UINT64, encodeUint, nil
	case reflect.Float32, reflect.Float64:
		return wire.DataType_DATA_TYPE_FLOAT64, encodeFloat, nil
	case reflect.String:
		return wire.DataType_DATA_TYPE_TEXT, encodeString, nil
	case reflect.Interface:
		return wire.DataType_DATA_TYPE_TEXT, nullable(encodeJSON), nil
	case reflect.Struct:
		// JSON would show an atomic.Int64, for example, as {}.
		if !hasExportedField(goType) && !withMethods.Implements(jsonMarshalerType) {
			return 0, nil, fmt.Errorf("%s has no exported fields", goType)
		}
		return wire.DataType_DATA_TYPE_TEXT, encodeJSON, nil
	case reflect.Slice, reflect.Array, reflect.Map:
		return wire.DataType_DATA_TYPE_TEXT, encodeJSON, nil
	default:
		return 0, nil, errors.New("no column type can hold a " + goType.String())
	}
}

func hasExportedField(goType reflect.Type) bool {
	for _, field := range reflect.VisibleFields(goType) {
		if field.IsExported() {
			return true
		}
	}
	return false
}

func nullable(encode valueEncoder) valueEncoder {
	return func(b *Buffer, v reflect.Value) error {
		if v.IsNil() {
			b.Null()
			return nil
		}
		return encode(b, v)
	}
}

func encodeBool(b *Buffer, v reflect.Value) error {
	b.Bool(v.Bool())
	return nil
}

func encodeInt(b *Buffer, v reflect.Value) error {
	b.Int64(v.Int())
	return nil
}

func encodeUint(b *Buffer, v reflect.Value) error {
	b.Uint64(v.Uint())
	return nil
}

func encodeFloat(b *Buffer, v reflect.Value) error {
	b.Float64(v.Float())
	return nil
}

func encodeDuration(b *Buffer, v reflect.Value) error {
	b.Float64(time.Duration(v.Int()).Seconds())
	return nil
}

func encodeBytes(b *Buffer, v reflect.Value) error {
	b.Bytes(v.Bytes())
	return nil
}

func encodeString(b *Buffer, v reflect.Value) error {
	return b.Text(v.String())
}

func encodeTime(b *Buffer, v reflect.Value) error {
	return b.Time(*v.Addr().Interface().(*time.Time))
}

func encodeError(b *Buffer, v reflect.Value) error {
	return b.Text(v.Interface().(error).Error())
}

func encodeMarshaledText(b *Buffer, v reflect.Value) error {
	text, err := v.Addr().Interface().(encoding.TextMarshaler).MarshalText()
	if err != nil {
		return err
	}
	return b.Text(string(text))
}

func encodeJSON(b *Buffer, v reflect.Value) error {
	text, err := json.Marshal(v.Addr().Interface())
	if err != nil {
		return err
	}

	// Go treats a nil slice or map as an empty one, and so should a query.
	if string(text) == "null" && !v.Addr().Type().Implements(jsonMarshalerType) {
		switch v.Kind() {
		case reflect.Slice:
			return b.Text("[]")
		case reflect.Map:
			return b.Text("{}")
		}
	}
	return b.Text(string(text))
}
