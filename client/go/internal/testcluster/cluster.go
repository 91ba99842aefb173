// Package testcluster runs real replicas on loopback for the tests of the SDK and its examples.
// The environment variables TEST_UNUMD and TEST_UNUM must have the absolute paths of the two programs.
package testcluster

import (
	"encoding/csv"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	// WaitTimeout limits each wait of a test.
	WaitTimeout = 30 * time.Second

	pollInterval = 25 * time.Millisecond
)

// Cluster is killed when its test ends.
type Cluster struct {
	// The replicas' gRPC addresses. The first belongs to replica 1.
	Endpoints []string

	t         *testing.T
	directory string
	rootCerts string
	replicas  []*exec.Cmd
}

// Start bootstraps a cluster without authentication.
func Start(t *testing.T, size int) *Cluster {
	cluster := &Cluster{t: t, directory: t.TempDir()}
	cluster.bootstrap(size)
	return cluster
}

// StartSecure bootstraps one replica with TLS and authentication.
func StartSecure(t *testing.T) *Cluster {
	cluster := &Cluster{t: t, directory: t.TempDir()}
	cluster.run("cert", "init", "--authority", cluster.path("authority"))
	cluster.rootCerts = cluster.Issue("user/root")
	cluster.bootstrap(1)
	return cluster
}

func (c *Cluster) bootstrap(size int) {
	addresses := FreeAddresses(c.t, 3*size)
	c.Endpoints = addresses[:size:size]
	https, peers := addresses[size:], addresses[2*size:]
	var members []string
	for at, peer := range peers {
		members = append(members, fmt.Sprintf("%d=%s", at+1, peer))
	}

	for at := range size {
		id := strconv.Itoa(at + 1)
		arguments := []string{
			"serve", "--id", id, "--data-dir", c.path("data-" + id), "--listen", c.Endpoints[at],
			"--http-listen", https[at], "--peer-listen", peers[at], "--mysql-listen", "none",
		}
		if size == 1 {
			arguments = append(arguments, "--single")
		} else {
			arguments = append(arguments, "--initial-cluster", strings.Join(members, ","))
		}
		if c.rootCerts != "" {
			arguments = append(arguments, "--certs", c.Issue("replica/"+id))
		}
		c.replicas = append(c.replicas, Spawn(c.t, command(c.t, "TEST_UNUMD", arguments...)))
	}

	if size > 1 {
		c.run(slices.Concat([]string{"init", "--timeout", WaitTimeout.String()}, c.target())...)
	}
	c.Await("SELECT COUNT(*) FROM replicas WHERE role = 'leader'", "1")
}

// Issue returns a new certificate directory for an identity such as node/web/web_1.
func (c *Cluster) Issue(identity string) string {
	out := filepath.Join(c.t.TempDir(), "certs")
	c.run("cert", "issue", identity, "--authority", c.path("authority"), "--out", out)
	return out
}

// KillLeader kills the leader's process.
func (c *Cluster) KillLeader() {
	c.t.Helper()
	id, err := strconv.Atoi(c.SQL("SELECT id FROM replicas WHERE role = 'leader'"))
	if err != nil {
		c.t.Fatal(err)
	}
	c.Kill(id)
}

// Kill kills a replica's process.
func (c *Cluster) Kill(id int) {
	c.t.Helper()
	if err := c.replicas[id-1].Process.Kill(); err != nil {
		c.t.Fatal(err)
	}
}

// SQL runs a statement through the command line. It returns a line for each row, with "|" between the values.
func (c *Cluster) SQL(statement string) string {
	c.t.Helper()
	rows, err := c.try(statement)
	if err != nil {
		c.t.Fatal(err)
	}
	return rows
}

// Expect fails the test unless a query has these rows now.
func (c *Cluster) Expect(query string, rows ...string) {
	c.t.Helper()
	if got, want := c.SQL(query), strings.Join(rows, "\n"); got != want {
		c.t.Fatalf("%s\ngot:\n%s\nwant:\n%s", query, got, want)
	}
}

// Await waits until a query has these rows.
func (c *Cluster) Await(query string, rows ...string) {
	c.t.Helper()
	Until(c.t, func() error {
		got, err := c.try(query)
		if want := strings.Join(rows, "\n"); err == nil && got != want {
			return fmt.Errorf("%s\ngot:\n%s\nwant:\n%s", query, got, want)
		}
		return err
	})
}

func (c *Cluster) try(statement string) (string, error) {
	client := command(c.t, "TEST_UNUM", append([]string{"sql", "--format", "csv", "-e", statement}, c.target()...)...)
	var problems strings.Builder
	client.Stderr = &problems
	output, err := client.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", statement, err, &problems)
	}

	records, err := csv.NewReader(strings.NewReader(string(output))).ReadAll()
	var lines []string
	for _, record := range records[min(1, len(records)):] {
		lines = append(lines, strings.Join(record, "|"))
	}
	return strings.Join(lines, "\n"), err
}

func (c *Cluster) target() []string {
	arguments := []string{"--endpoints", strings.Join(c.Endpoints, ",")}
	if c.rootCerts != "" {
		arguments = append(arguments, "--certs", c.rootCerts)
	}
	return arguments
}

func (c *Cluster) run(arguments ...string) {
	if output, err := command(c.t, "TEST_UNUM", arguments...).CombinedOutput(); err != nil {
		c.t.Fatalf("unum %s: %v: %s", strings.Join(arguments, " "), err, output)
	}
}

func (c *Cluster) path(name string) string {
	return filepath.Join(c.directory, name)
}

// command leaves out the host's Unum options, which must not change the results.
func command(t *testing.T, variable string, arguments ...string) *exec.Cmd {
	program := os.Getenv(variable)
	if !filepath.IsAbs(program) {
		t.Fatalf("%s is %q; set TEST_UNUMD and TEST_UNUM to the absolute paths of unumd and unum", variable, program)
	}
	result := exec.Command(program, arguments...)
	result.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "UNUM") })
	return result
}

// Spawn starts a process, kills it when the test ends, and shows its output if the test has failed.
func Spawn(t *testing.T, process *exec.Cmd) *exec.Cmd {
	var output strings.Builder
	process.Stdout, process.Stderr = &output, &output
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// The test may have killed it already, and its exit status is that of the kill.
		_ = process.Process.Kill()
		_ = process.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", process, &output)
		}
	})
	return process
}

// FreeAddresses returns distinct loopback addresses on which nothing listens.
func FreeAddresses(t *testing.T, count int) (addresses []string) {
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses
}

// Until polls until check succeeds, and fails the test with its last error after WaitTimeout.
func Until(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(WaitTimeout)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatalf("after %s: %v", WaitTimeout, err)
		}
		time.Sleep(pollInterval)
	}
}
