package unum

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// SettingValue lists the types that a setting can hold. A time.Duration is published as a duration.
type SettingValue interface {
	~bool | ~string | ~float32 | ~float64 |
		~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

var durationUnits = map[string]time.Duration{
	"d": 24 * time.Hour, "h": time.Hour, "m": time.Minute, "s": time.Second,
	"ms": time.Millisecond, "us": time.Microsecond, "µs": time.Microsecond,
}

// dataTypeOf returns the value of cluster_config.type.
func dataTypeOf[T SettingValue]() string {
	var zero T
	value := reflect.ValueOf(zero)
	switch _, isDuration := any(zero).(time.Duration); {
	case isDuration:
		return "duration"
	case value.CanInt() || value.CanUint():
		return "integer"
	case value.CanFloat():
		return "number"
	case value.Kind() == reflect.Bool:
		return "boolean"
	default:
		return "text"
	}
}

// formatValue calls none of T's methods.
func formatValue[T SettingValue](typed T) string {
	value := reflect.ValueOf(typed)
	switch duration, isDuration := any(typed).(time.Duration); {
	case isDuration:
		return formatDuration(duration)
	case value.CanInt():
		return strconv.FormatInt(value.Int(), 10)
	case value.CanUint():
		return strconv.FormatUint(value.Uint(), 10)
	case value.CanFloat():
		return strconv.FormatFloat(value.Float(), 'f', -1, value.Type().Bits())
	case value.Kind() == reflect.Bool:
		return strconv.FormatBool(value.Bool())
	default:
		return value.String()
	}
}

// parseValue accepts the forms in docs/reference/PROTOCOL.md. It fails with a remedy, which does not repeat the text.
func parseValue[T SettingValue](text string) (typed T, err error) {
	value := reflect.ValueOf(&typed).Elem()
	switch _, isDuration := any(typed).(time.Duration); {
	case isDuration:
		duration, ok := parseDuration(text)
		if !ok {
			return typed, errors.New("use a duration such as 500ms, 10s, 5m or 1h30m")
		}
		value.SetInt(int64(duration))
	case value.CanInt():
		bits := value.Type().Bits()
		number, err := strconv.ParseInt(text, 10, bits)
		if err != nil {
			largest := int64(math.MaxInt64) >> (64 - bits)
			return typed, fmt.Errorf("use an integer from %d to %d", -largest-1, largest)
		}
		value.SetInt(number)
	case value.CanUint():
		bits := value.Type().Bits()
		number, err := strconv.ParseUint(strings.TrimPrefix(text, "+"), 10, bits)
		if err != nil {
			return typed, fmt.Errorf("use an integer from 0 to %d", uint64(math.MaxUint64)>>(64-bits))
		}
		value.SetUint(number)
	case value.CanFloat():
		number, err := strconv.ParseFloat(text, value.Type().Bits())
		if err != nil || math.IsNaN(number) || math.IsInf(number, 0) {
			return typed, fmt.Errorf("use a finite number that fits in a %s", value.Kind())
		}
		value.SetFloat(number)
	case value.Kind() == reflect.Bool:
		switch strings.ToLower(text) {
		case "true", "on", "yes", "1":
			value.SetBool(true)
		case "false", "off", "no", "0":
		default:
			return typed, errors.New("use true or false")
		}
	default:
		value.SetString(text)
	}
	return typed, nil
}

// parseDuration differs from time.ParseDuration in its units, its spaces and its truncation to microseconds.
func parseDuration(text string) (total time.Duration, ok bool) {
	const digits = "0123456789"
	rest := strings.TrimSpace(text)
	for ok = rest != ""; rest != ""; {
		afterNumber := strings.TrimLeft(rest, digits+".")
		number, err := strconv.ParseFloat(rest[:len(rest)-len(afterNumber)], 64)
		end := strings.IndexAny(afterNumber, digits)
		if end < 0 {
			end = len(afterNumber)
		}
		unit, isUnit := durationUnits[strings.TrimSpace(afterNumber[:end])]
		microseconds := number * float64(unit/time.Microsecond)
		if err != nil || !isUnit || microseconds >= float64((math.MaxInt64-total)/time.Microsecond) {
			return 0, false
		}
		total += time.Duration(microseconds) * time.Microsecond
		rest = afterNumber[end:]
	}
	return total, ok
}

// formatDuration uses the largest unit that leaves no fraction.
func formatDuration(duration time.Duration) string {
	duration = duration.Truncate(time.Microsecond)
	if duration == 0 {
		return "0s"
	}
	name := "us"
	for _, larger := range []string{"ms", "s", "m", "h"} {
		if duration%durationUnits[larger] == 0 {
			name = larger
		}
	}
	return strconv.FormatInt(int64(duration/durationUnits[name]), 10) + name
}
