package unum

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"unum.invalid/unum.git/client/go/internal/rows"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	boundsMax = 100

	// Further label sets count under otherLabel.
	seriesMax  = 1000
	otherLabel = "(other)"

	// These keep a row within the catalog's limit, whatever the values.
	histogramLabelsMax = 32
	labelValueBytesMax = 256

	// No valid UTF-8 has this byte.
	labelSeparator = 0xff
)

var defaultBounds = []float64{0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60}

// Histogram counts observations in buckets. It is safe for concurrent use. Start reports any mistake in it.
//
// Its table has a TEXT column for each label, the upper bound le, and the count of observations up to that bound.
type Histogram struct {
	name   string
	labels []string
	// The last one is +Inf.
	bounds []float64

	mu sync.RWMutex
	// In the order of their first observations.
	series []*series
	byKey  map[string]*series
}

type series struct {
	labels []string
	counts []atomic.Uint64
}

// NewHistogram returns a histogram with these label names. Its 1 to 100 upper bounds must be finite and ascending.
// Without any, they range from a millisecond to a minute, in seconds.
func NewHistogram(name string, labels []string, bounds ...float64) *Histogram {
	if bounds == nil {
		bounds = defaultBounds
	}
	histogram := &Histogram{
		name:   name,
		labels: slices.Clone(labels),
		bounds: append(slices.Clone(bounds), math.Inf(1)),
		byKey:  map[string]*series{},
	}
	if len(labels) == 0 {
		histogram.add(nil)
	}
	return histogram
}

// Observe counts a value, unless it is NaN. Pass one value for each label. With another number of them, and beyond
// 1,000 label sets, it counts under the values "(other)".
func (h *Histogram) Observe(value float64, labels ...string) {
	if h == nil || h.bounds == nil || math.IsNaN(value) {
		return
	}
	bucket, _ := slices.BinarySearch(h.bounds, value)
	// Invalid bounds can make the search miss the last bucket.
	h.find(labels).counts[min(bucket, len(h.bounds)-1)].Add(1)
}

func (h *Histogram) find(labels []string) *series {
	if len(labels) == len(h.labels) {
		found, isFull := h.lookUp(func(at int) string { return labels[at] })
		if found != nil {
			return found
		}
		if !isFull {
			return h.add(labels)
		}
	}

	if other, _ := h.lookUp(func(int) string { return otherLabel }); other != nil {
		return other
	}
	return h.add(nil)
}

func (h *Histogram) lookUp(label func(at int) string) (found *series, isFull bool) {
	key := make([]byte, 0, 128)
	for at := range h.labels {
		key = append(append(key, truncate(label(at), labelValueBytesMax)...), labelSeparator)
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.byKey[string(key)], len(h.series) >= seriesMax
}

// add returns the series of these values, or the other series if they are nil or there is no room.
func (h *Histogram) add(labels []string) *series {
	h.mu.Lock()
	defer h.mu.Unlock()
	values := make([]string, len(h.labels))
	var key []byte
	for at := range values {
		values[at] = otherLabel
		if labels != nil && len(h.series) < seriesMax {
			// A clone does not keep the rest of a request alive.
			values[at] = strings.Clone(truncate(labels[at], labelValueBytesMax))
		}
		key = append(append(key, values[at]...), labelSeparator)
	}

	found := h.byKey[string(key)]
	if found == nil {
		found = &series{labels: values, counts: make([]atomic.Uint64, len(h.bounds))}
		h.byKey[string(key)] = found
		h.series = append(h.series, found)
	}
	return found
}

func (h *Histogram) addTo(node *Node) error {
	table := &Table{schema: &wire.TableSchema{Name: h.name}, fill: h.fill, err: h.check()}
	for _, label := range h.labels {
		column := &wire.Column{Name: label, DataType: wire.DataType_DATA_TYPE_TEXT}
		table.schema.Columns = append(table.schema.Columns, column)
	}
	table.schema.Columns = append(table.schema.Columns,
		&wire.Column{Name: "le", DataType: wire.DataType_DATA_TYPE_FLOAT64},
		&wire.Column{Name: "count", DataType: wire.DataType_DATA_TYPE_UINT64})
	return table.Key(h.labels...).Key("le").Counters("count").addTo(node)
}

func (h *Histogram) check() error {
	if len(h.labels) > histogramLabelsMax {
		return fmt.Errorf("the histogram has %d labels; use at most %d", len(h.labels), histogramLabelsMax)
	}
	for at, label := range h.labels {
		if label == "le" || label == "count" || slices.Contains(h.labels[:at], label) {
			return fmt.Errorf("the histogram already has a column %s; rename the label", label)
		}
	}

	finite := len(h.bounds) - 1
	if finite < 1 || finite > boundsMax {
		return fmt.Errorf("the histogram has %d bounds; use 1 to %d", max(finite, 0), boundsMax)
	}
	previous := math.Inf(-1)
	for _, bound := range h.bounds {
		if !(bound > previous) {
			return errors.New("the histogram's bounds are invalid; use finite numbers in strictly ascending order")
		}
		previous = bound
	}
	return nil
}

func (h *Histogram) fill(_ context.Context, buffer *rows.Buffer) error {
	h.mu.RLock()
	all := h.series
	h.mu.RUnlock()

	for _, series := range all {
		var count uint64
		for bucket, bound := range h.bounds {
			for _, label := range series.labels {
				if err := buffer.Text(label); err != nil {
					return err
				}
			}
			count += series.counts[bucket].Load()
			buffer.Float64(bound)
			buffer.Uint64(count)
			if err := buffer.EndRow(); err != nil {
				return err
			}
		}
	}
	return nil
}
