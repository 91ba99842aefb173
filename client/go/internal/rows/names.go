package rows

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

var identifier = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)

const identifierBytesMax = 64

// The columns that cluster_T adds.
var reservedColumns = []string{"node_type", "node_id", "collected_at", "received_at", "revision"}

// CheckTableName fails unless a program can publish a table of this name.
func CheckTableName(name string) error {
	if slices.Contains(builtInTables, name) || strings.HasPrefix(name, "cluster_") {
		const remedy = "choose another, for example with your program's name as a prefix"
		return fmt.Errorf("%s is the name of a built-in table, or is reserved; %s", name, remedy)
	}
	return checkIdentifier("table", name)
}

// CheckColumnName fails unless a program's table can have a column of this name.
func CheckColumnName(name string) error {
	if slices.Contains(reservedColumns, name) {
		return fmt.Errorf("the column name %s is reserved, because Unum adds that column; rename it", name)
	}
	return checkIdentifier("column", name)
}

func checkIdentifier(what, name string) error {
	if len(name) > identifierBytesMax || !identifier.MatchString(name) {
		const remedy = "use 1 to 64 lowercase letters, digits and underscores, without a leading digit"
		return fmt.Errorf("invalid %s name %q; %s", what, name, remedy)
	}
	return nil
}

// snakeCase turns HTTPCode into http_code, and PeerIDs into peer_ids.
func snakeCase(name string) string {
	letters := []rune(name)
	isLower := func(at int) bool { return at < len(letters) && unicode.IsLower(letters[at]) }

	var result strings.Builder
	for at, letter := range letters {
		if at > 0 && unicode.IsUpper(letter) && letters[at-1] != '_' {
			isPlural := isLower(at+1) && letters[at+1] == 's' && !isLower(at+2)
			endsAcronym := isLower(at+1) && !isPlural
			if !unicode.IsUpper(letters[at-1]) || endsAcronym {
				result.WriteByte('_')
			}
		}
		result.WriteRune(unicode.ToLower(letter))
	}
	return result.String()
}
