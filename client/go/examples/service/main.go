// An HTTP service that proxies can route to, and whose counters let a rollout judge its settings.
// docs/PUBLISH.md quotes it.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"unum.invalid/unum.git/client/go/unum"
)

type Check struct {
	Address   string
	IsPassing bool
}

type Counters struct {
	Requests uint64        `unum:",requests"`
	Errors   uint64        `unum:",failures"`
	Elapsed  time.Duration `unum:"seconds,seconds"`
}

var (
	delay    = unum.NewSetting("delay", 40*time.Millisecond)
	pageSize = unum.NewSetting("page_size", 20)
	latency  = unum.NewHistogram("latency", nil)

	isStopping atomic.Bool
	mu         sync.Mutex
	counters   Counters
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: service ID VERSION ADDRESS")
	}
	id, version, address := os.Args[1], os.Args[2], os.Args[3]
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	listener, err := net.Listen("tcp", address)
	if err != nil {
		log.Fatal(err)
	}

	endpoints := strings.Split(os.Getenv("UNUM_ENDPOINTS"), ",")
	config := unum.Config{Endpoints: endpoints, Type: "api", ID: id, Version: version, Interval: time.Second}
	checks := unum.NewTable("checks", func() []Check { return []Check{{address, !isStopping.Load()}} })
	node, err := unum.Start(config, checks, unum.NewTable("http", readCounters), latency, delay, pageSize)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	server := &http.Server{Handler: page(id)}
	go server.Serve(listener)
	<-signals
	if err := withdraw(node, address); err != nil {
		log.Printf("a proxy may still use this address: %v", err)
	}
	server.Shutdown(context.Background())
}

func readCounters() []Counters {
	mu.Lock()
	defer mu.Unlock()
	return []Counters{counters}
}

func page(id string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		started := time.Now()
		time.Sleep(delay.Get())
		elapsed := time.Since(started)
		latency.Observe(elapsed.Seconds())

		mu.Lock()
		defer mu.Unlock()
		counters.Requests++
		counters.Elapsed += elapsed
		if pageSize.Get() <= 0 {
			counters.Errors++
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprintln(w, id)
	}
}

// withdraw fails the check, and waits until no proxy lists the address.
func withdraw(node *unum.Node, address string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	isStopping.Store(true)
	revision, err := node.PushNow(ctx)
	if err != nil {
		return err
	}
	routes := unum.Follow[struct{}](ctx, node, "SELECT node_id FROM last_known.routes WHERE address = ?", address)
	_, err = routes.WaitUntilEmpty(ctx, revision)
	return err
}
