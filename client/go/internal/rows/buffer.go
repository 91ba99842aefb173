package rows

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	tableRowsMax  = 1_000_000
	tableBytesMax = 32 << 20

	// The catalog's limit is 64 KiB, which it checks itself. This one only ensures that a row fits in a push.
	rowBytesMax = 128 << 10
)

// The field numbers of TableSnapshot, Row and Value.
const (
	snapshotRows protowire.Number = 2
	rowValues    protowire.Number = 1

	valueBool      protowire.Number = 1
	valueInt64     protowire.Number = 2
	valueUint64    protowire.Number = 3
	valueFloat64   protowire.Number = 4
	valueText      protowire.Number = 5
	valueBytes     protowire.Number = 6
	valueTimestamp protowire.Number = 7
)

// Encoded is a sequence of rows, as the field TableSnapshot.rows encodes them. Generated messages would take two
// allocations for each value.
type Encoded []byte

// Snapshot returns a message with these rows.
func (e Encoded) Snapshot(schema *wire.TableSchema, collectedAt time.Time) *wire.TableSnapshot {
	snapshot := &wire.TableSnapshot{Schema: schema, CollectedAtUs: collectedAt.UnixMicro(), HasDeclaredTypes: true}
	snapshot.ProtoReflect().SetUnknown([]byte(e))
	return snapshot
}

// Cut splits off as many leading rows as the limits allow.
func (e Encoded) Cut(rowsMax, bytesMax int) (head, rest Encoded) {
	end := 0
	for count := 0; count < rowsMax && end < len(e); count++ {
		_, _, length := protowire.ConsumeField(e[end:])
		if end+length > bytesMax {
			break
		}
		end += length
	}
	return e[:end], e[end:]
}

// Equal reports whether both have the same rows in the same order.
func (e Encoded) Equal(other Encoded) bool {
	return bytes.Equal(e, other)
}

// Buffer encodes a table, one value at a time. The zero value is empty.
type Buffer struct {
	rows  Encoded
	count int
	row   []byte
}

// NewBuffer returns an empty buffer that expects about this many bytes.
func NewBuffer(bytes int) *Buffer {
	return &Buffer{rows: make(Encoded, 0, bytes)}
}

// Rows returns the completed rows.
func (b *Buffer) Rows() Encoded { return b.rows }

// EndRow completes a row.
func (b *Buffer) EndRow() error {
	if len(b.row) > rowBytesMax {
		return fmt.Errorf("row %d has %d bytes, and the limit is 64 KiB; shorten its values", b.count+1, len(b.row))
	}
	b.rows = protowire.AppendTag(b.rows, snapshotRows, protowire.BytesType)
	b.rows = protowire.AppendBytes(b.rows, b.row)
	b.row = b.row[:0]
	b.count++

	if b.count > tableRowsMax || len(b.rows) > tableBytesMax {
		return fmt.Errorf("the table exceeds %d rows or %d MiB; publish fewer rows", tableRowsMax, tableBytesMax>>20)
	}
	return nil
}

// Null adds NULL.
func (b *Buffer) Null() {
	b.row = protowire.AppendTag(b.row, rowValues, protowire.BytesType)
	b.row = protowire.AppendVarint(b.row, 0)
}

// Bool adds a BOOLEAN.
func (b *Buffer) Bool(value bool) { b.varint(valueBool, protowire.EncodeBool(value)) }

// Int64 adds a BIGINT.
func (b *Buffer) Int64(value int64) { b.varint(valueInt64, uint64(value)) }

// Uint64 adds a BIGINT UNSIGNED.
func (b *Buffer) Uint64(value uint64) { b.varint(valueUint64, value) }

// Float64 adds a DOUBLE.
func (b *Buffer) Float64(value float64) {
	b.begin(valueFloat64, protowire.Fixed64Type, protowire.SizeFixed64())
	b.row = protowire.AppendFixed64(b.row, math.Float64bits(value))
}

// Bytes adds a BLOB.
func (b *Buffer) Bytes(value []byte) {
	b.begin(valueBytes, protowire.BytesType, protowire.SizeBytes(len(value)))
	b.row = protowire.AppendBytes(b.row, value)
}

// Text adds a TEXT.
func (b *Buffer) Text(value string) error {
	if !utf8.ValidString(value) {
		return errors.New("the text is not valid UTF-8; apply strings.ToValidUTF8, or use []byte")
	}
	b.begin(valueText, protowire.BytesType, protowire.SizeBytes(len(value)))
	b.row = protowire.AppendString(b.row, value)
	return nil
}

// Time adds a TIMESTAMP, or NULL for the zero time.
func (b *Buffer) Time(value time.Time) error {
	if value.IsZero() {
		b.Null()
		return nil
	}
	if year := value.UTC().Year(); year < 1 || year > 9999 {
		return fmt.Errorf("the year %d is out of range; use 1 to 9999", year)
	}
	b.varint(valueTimestamp, uint64(value.UnixMicro()))
	return nil
}

func (b *Buffer) varint(kind protowire.Number, value uint64) {
	b.begin(kind, protowire.VarintType, protowire.SizeVarint(value))
	b.row = protowire.AppendVarint(b.row, value)
}

func (b *Buffer) begin(kind protowire.Number, wireType protowire.Type, payloadBytes int) {
	b.row = protowire.AppendTag(b.row, rowValues, protowire.BytesType)
	b.row = protowire.AppendVarint(b.row, uint64(protowire.SizeTag(kind)+payloadBytes))
	b.row = protowire.AppendTag(b.row, kind, wireType)
}
