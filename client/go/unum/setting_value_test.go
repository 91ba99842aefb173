package unum

import (
	"testing"
	"time"
)

func TestDurationsFollowTheProtocol(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"1h30m":    90 * time.Minute,
		" 1h 30m ": 90 * time.Minute,
		"1.5s":     1500 * time.Millisecond,
		"2d":       48 * time.Hour,
		"1.9µs":    time.Microsecond,
		"0ms":      0,
	} {
		if got, ok := parseDuration(text); !ok || got != want {
			t.Errorf("%q is %v, %v; want %v", text, got, ok, want)
		}
	}
	for _, text := range []string{"", "5", "s", "-1s", "1ns", "1.2.3s", "999999999999d", "100000d 100000d"} {
		if got, ok := parseDuration(text); ok {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}
