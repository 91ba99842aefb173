package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"unum.invalid/unum.git/client/go/internal/testcluster"
)

const linesMax = 25

func TestSourceIsShort(t *testing.T) {
	source := readFile(t, "main.go")
	code := source[strings.Index(source, "package main"):]
	if lines := len(strings.FieldsFunc(code, func(letter rune) bool { return letter == '\n' })); lines > linesMax {
		t.Errorf("the example has %d lines of code, and the limit is %d", lines, linesMax)
	}
}

func TestBuildsFromAGitURLPublishesAndTakesASetting(t *testing.T) {
	program := buildOutside(t)
	cluster := testcluster.Start(t, 1)
	address := testcluster.FreeAddresses(t, 1)[0]
	testcluster.Spawn(t, exec.Command(program, address, cluster.Endpoints[0]))

	cluster.Await(`SELECT node_id, retries->'$.smtp' FROM cluster_jobs
		WHERE 'mail' MEMBER OF (tags) AND started_at > NOW() - INTERVAL 1 HOUR`, "web_1|3")
	awaitPage(t, address, "hello")
	cluster.SQL("SET CONFIG web greeting = 'servus' WAIT")
	awaitPage(t, address, "servus")
}

// buildOutside follows docs/PUBLISH.md, with a repository that has the SDK as it is in the working tree.
func buildOutside(t *testing.T) string {
	repository, project := t.TempDir(), t.TempDir()
	if err := os.CopyFS(filepath.Join(repository, "client/go"), os.DirFS("../..")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(project, "main.go"), []byte(readFile(t, "main.go")), 0o600); err != nil {
		t.Fatal(err)
	}

	// The other modules come from the host's cache, which stays free of the temporary versions.
	hostCache := strings.TrimSpace(run(t, ".", "go", "env", "GOMODCACHE"))
	t.Setenv("GOPROXY", "file://"+filepath.Join(hostCache, "cache/download"))
	t.Setenv("GOSUMDB", "off")
	t.Setenv("GOMODCACHE", t.TempDir())
	t.Setenv("GOFLAGS", "-modcacherw -trimpath -buildvcs=false")
	t.Setenv("GOPRIVATE", "unum.invalid")
	t.Setenv("CGO_ENABLED", "0")
	t.Setenv("GIT_CONFIG_GLOBAL", filepath.Join(t.TempDir(), "gitconfig"))
	// Go asks for HTTPS, which Git rewrites. This rules out its fallback to SSH.
	t.Setenv("GIT_ALLOW_PROTOCOL", "https:file")

	run(t, repository, "git", "init", "--quiet")
	run(t, repository, "git", "add", ".")
	run(t, repository, "git", "-c", "user.name=Test", "-c", "user.email=test@unum.invalid", "commit", "--message", "Test")

	run(t, project, "git", "config", "--global", "url.file://"+repository+".insteadOf", "https://unum.invalid/unum")
	run(t, project, "go", "mod", "init", "web")
	run(t, project, "go", "get", "unum.invalid/unum.git/client/go/unum")
	run(t, project, "go", "build")
	return filepath.Join(project, "web")
}

func awaitPage(t *testing.T, address, want string) {
	t.Helper()
	testcluster.Until(t, func() error {
		response, err := http.Get("http://" + address)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err == nil && string(body) != want {
			return fmt.Errorf("the page is %q instead of %q", body, want)
		}
		return err
	})
}

func run(t *testing.T, directory, program string, arguments ...string) string {
	t.Helper()
	command := exec.Command(program, arguments...)
	command.Dir = directory
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, output)
	}
	return string(output)
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	contents, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(contents)
}
