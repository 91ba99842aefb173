package unum

import (
	"strings"
	"unicode/utf8"
)

// The protocol's limit on the cause of a stale table or a rejected value.
const reasonBytesMax = 1024

// truncate returns valid UTF-8 of at most bytesMax bytes, as protobuf requires of a string.
func truncate(text string, bytesMax int) string {
	text = strings.ToValidUTF8(text, string(utf8.RuneError))
	if len(text) <= bytesMax {
		return text
	}
	for !utf8.RuneStart(text[bytesMax]) {
		bytesMax--
	}
	return text[:bytesMax]
}
