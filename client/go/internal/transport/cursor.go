package transport

import (
	"slices"
	"sync"
	"time"

	"unum.invalid/unum.git/client/go/internal/pacing"
)

// Cursor is the replica that a group of calls tries first, and the cluster to which they are pinned: the first one
// that serves a request. It keeps that replica's connection open, and is safe for concurrent use.
type Cursor struct {
	Link *pacing.Link
	pool *Pool

	mu    sync.Mutex
	index int
	// Nil from a failover until the next attempt.
	conn *Conn
	// Whether a call has succeeded on conn.
	isConfirmed bool
	recovered   chan struct{}
	cluster     string
}

// NewCursor starts at one of the configured endpoints. The caller must close it.
func (p *Pool) NewCursor(hash uint32) *Cursor {
	return p.cursorAt(int(hash%uint32(len(p.options.Endpoints))), "")
}

func (p *Pool) cursorAt(index int, cluster string) *Cursor {
	link := pacing.NewLink(p.options.TTL)
	return &Cursor{Link: link, pool: p, index: index, cluster: cluster, recovered: make(chan struct{})}
}

// Fork returns a cursor that starts at the same replica and cluster, but fails over alone. The caller must close it.
func (c *Cursor) Fork() *Cursor {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pool.cursorAt(c.index, c.cluster)
}

// Close releases the connection.
func (c *Cursor) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop()
}

// Unpin accepts whichever cluster serves the next request, as after a restore.
func (c *Cursor) Unpin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cluster = ""
}

// Current returns the connection for the next attempt. The caller must release it.
func (c *Cursor) Current() *Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Discovery can shorten the list.
	addresses := c.pool.Addresses()
	c.index = min(c.index, len(addresses)-1)

	conn := c.pool.Acquire(addresses[c.index])
	if conn != c.conn {
		c.drop()
		c.pool.retain(conn)
		c.conn = conn
	}
	return conn
}

// Leave fails over to the next replica, unless another call has already left failed.
func (c *Cursor) Leave(failed *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != failed {
		return
	}
	c.index = (c.index + 1) % len(c.pool.Addresses())
	c.drop()
	c.Link.Moved()
}

// Move fails over to a replica that is known to work, unless the cursor has already left the failed one.
func (c *Cursor) Move(failed, working string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	addresses := c.pool.Addresses()
	if index := slices.Index(addresses, working); index >= 0 && slices.Index(addresses, failed) == c.index {
		c.index = index
		c.drop()
		c.Link.Moved()
	}
}

// TimedOut records that conn has not answered a request.
func (c *Cursor) TimedOut(conn *Conn, sent time.Time) pacing.Reaction {
	c.mu.Lock()
	defer c.mu.Unlock()
	reaction := pacing.Leave
	if c.conn == conn {
		reaction = c.Link.TimedOut(len(c.pool.Addresses()), sent, time.Now())
	}
	if reaction != pacing.Stay {
		// Behind a proxy, a new connection can lead to another replica.
		c.pool.retire(conn)
	}
	return reaction
}

// Confirmed returns the current connection if a call has succeeded on it, and otherwise nil. The channel is closed at
// the first success after the next failover.
func (c *Cursor) Confirmed() (*Conn, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isConfirmed {
		return nil, c.recovered
	}
	return c.conn, c.recovered
}

func (c *Cursor) confirm(conn *Conn, cluster string, took time.Duration) {
	c.pool.isPatient.Store(false)
	c.mu.Lock()
	defer c.mu.Unlock()
	// An error may come from a stray replica, so only a success pins the cluster.
	if c.cluster == "" {
		c.cluster = cluster
	}
	if c.conn != conn {
		return
	}

	c.Link.Answered(took, time.Now())
	if !c.isConfirmed {
		c.isConfirmed = true
		close(c.recovered)
		c.recovered = make(chan struct{})
	}
}

// Cluster returns the ID of the pinned cluster, or "".
func (c *Cursor) Cluster() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cluster
}

func (c *Cursor) drop() {
	if c.conn != nil {
		c.conn.Release()
	}
	c.conn = nil
	c.isConfirmed = false
}
