package unum

import (
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"unum.invalid/unum.git/client/go/internal/testcluster"
)

// relay forwards one connection, and counts the bytes that its client sends.
type relay struct {
	listener net.Listener
	sent     atomic.Int64
}

func startRelay(t *testing.T, target string) *relay {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, err := net.Dial("tcp", target)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		listener.Close()
		server.Close()
	})

	r := &relay{listener: listener}
	go func() {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		go io.Copy(io.MultiWriter(r, server), client)
		io.Copy(client, server)
	}()
	return r
}

func (r *relay) Write(data []byte) (int, error) {
	r.sent.Add(int64(len(data)))
	return len(data), nil
}

func startIdle(t *testing.T, endpoint string, parts ...Part) *Node {
	node, err := Start(Config{Endpoints: []string{endpoint}, Type: "web", ID: "web_1", Interval: time.Hour}, parts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
	awaitPush(t, node)
	return node
}

func awaitPush(t *testing.T, node *Node) {
	t.Helper()
	testcluster.Until(t, func() error {
		_, err := node.PushNow(t.Context())
		return err
	})
}

func TestUnchangedTableIsNotSentAgain(t *testing.T) {
	const rowBytes = 50_000
	type note struct{ Text string }
	cluster := testcluster.Start(t, 1)
	relay := startRelay(t, cluster.Endpoints[0])
	notes := NewTable("notes", func() []note { return []note{{strings.Repeat("x", rowBytes)}} })
	node := startIdle(t, relay.listener.Addr().String(), notes)

	before := relay.sent.Load()
	awaitPush(t, node)
	if added := relay.sent.Load() - before; before < rowBytes || added >= rowBytes {
		t.Errorf("the first pushes took %d bytes, and the next %d", before, added)
	}
	cluster.Expect("SELECT LENGTH(text), status FROM cluster_notes", "50000|up")
}

func TestNodeOutlivesItsOnlyConfiguredReplica(t *testing.T) {
	cluster := testcluster.Start(t, 3)
	node := startIdle(t, cluster.Endpoints[0])
	// The first periodic discovery would take ten seconds.
	testcluster.Until(t, func() error {
		awaitPush(t, node)
		if err := node.discover(); err != nil {
			return err
		}
		if known := node.pool.Addresses(); len(known) != len(cluster.Endpoints) {
			return errorf(CodeUnavailable, "the node knows only %v", known)
		}
		return nil
	})

	cluster.Kill(1)
	awaitPush(t, node)
}
