// Package transport calls replicas over gRPC. A Pool has a node's connections, a Cursor selects the replica for one
// group of calls, and Cursor.Do retries a call across the replicas.
package transport

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"unum.invalid/unum.git/client/go/internal/certs"
)

// A cluster has at most this many members.
const discoveredMax = 32

// Options configure a Pool.
type Options struct {
	Endpoints []string
	// Nil without TLS.
	Certs *certs.Directory
	// Empty without password authentication.
	User, Password string
	// The node's TTL.
	TTL time.Duration
}

// Pool shares one connection to each replica that is in use. It is safe for concurrent use.
type Pool struct {
	options Options
	// Nil without password authentication.
	login *login
	// Set from a round of background work that reached no replica until the next success.
	isPatient atomic.Bool

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu sync.Mutex
	// The configured addresses, followed by the discovered ones.
	addresses []string
	shared    map[string]*Conn
}

// CheckAddress fails unless address is host:port.
func CheckAddress(address string) error {
	host, port, splitErr := net.SplitHostPort(address)
	number, portErr := strconv.ParseUint(port, 10, 16)
	if splitErr != nil || portErr != nil || number == 0 || host == "" || strings.ContainsAny(host, "/, \t") {
		return fmt.Errorf("invalid endpoint %q; use host:port, for example 127.0.0.1:7400", address)
	}
	return nil
}

// NewPool connects to nothing yet. It needs at least one endpoint.
func NewPool(options Options) *Pool {
	pool := &Pool{options: options, addresses: options.Endpoints, shared: map[string]*Conn{}}
	pool.ctx, pool.cancel = context.WithCancel(context.Background())
	if options.User != "" {
		pool.login = newLogin(options.User, options.Password)
	}
	return pool
}

// Close closes all connections, and waits until they have closed. Later calls fail.
func (p *Pool) Close() {
	p.mu.Lock()
	p.cancel()
	p.mu.Unlock()
	p.running.Wait()
}

// SetDiscovered uses these addresses after the configured ones, in place of those discovered earlier.
func (p *Pool) SetDiscovered(discovered []string) error {
	addresses := slices.Clone(p.options.Endpoints)
	for _, address := range discovered[:min(len(discovered), discoveredMax)] {
		if err := CheckAddress(address); err != nil {
			return err
		}
		if !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.addresses = addresses
	return nil
}

// ForgetDiscovered returns to the configured addresses.
func (p *Pool) ForgetDiscovered() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addresses = p.options.Endpoints
}

// Addresses returns the known replicas. The caller must not change the slice.
func (p *Pool) Addresses() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addresses
}

// Acquire returns the shared connection to address, or a new one. The caller must release it.
func (p *Pool) Acquire(address string) *Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if conn := p.shared[address]; conn != nil && conn.isUsable() {
		conn.users++
		return conn
	}

	ctx, cancel := context.WithCancel(p.ctx)
	conn := &Conn{Address: address, pool: p, credentials: p.credentials(), users: 1, close: cancel}
	conn.settled = make(chan struct{})
	if p.ctx.Err() != nil {
		conn.failure = Errorf(NotReached, CodeUnreachable, "the node is closed")
		close(conn.settled)
		return conn
	}
	p.shared[address] = conn
	p.running.Go(func() { conn.run(ctx) })
	return conn
}

func (p *Pool) credentials() *certs.Credentials {
	if p.options.Certs == nil {
		return nil
	}
	return p.options.Certs.Current()
}

// retain adds a use of a connection that the caller already holds.
func (p *Pool) retain(conn *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	conn.users++
}

func (p *Pool) release(conn *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	conn.users--
	if conn.users > 0 {
		return
	}
	conn.close()
	if p.shared[conn.Address] == conn {
		delete(p.shared, conn.Address)
	}
}

// retire gives later calls a new connection. Open streams keep the old one.
func (p *Pool) retire(conn *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shared[conn.Address] == conn {
		delete(p.shared, conn.Address)
	}
}
