package main

import (
	"os"
	"strings"
	"testing"
)

// chaos-tests/tests/operations/getting_started.rs runs the program, with the manual's commands.
func TestManualShowsTheWholeProgram(t *testing.T) {
	_, code, _ := strings.Cut(readFile(t, "main.go"), "\npackage main\n")
	if !strings.Contains(readFile(t, "../../../../docs/PUBLISH.md"), "```go\npackage main\n"+code+"```") {
		t.Error("docs/PUBLISH.md shows another program")
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	contents, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(contents)
}
