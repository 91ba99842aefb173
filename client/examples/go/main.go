// This program publishes its tables to Unum over gRPC, and reads them back with database/sql. See docs/GO.md.
package main

//go:generate go build -o gen/bin/ tool
//go:generate protoc -I ../../../proto/proto --plugin=gen/bin/protoc-gen-go --plugin=gen/bin/protoc-gen-go-grpc --go_out=module=unum:. --go-grpc_out=module=unum:. unum/v1/data.proto unum/v1/ingest.proto

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	pb "unum/gen/unumv1"
)

var (
	endpoints = flag.String("endpoints", "127.0.0.1:7400", "gRPC addresses of the replicas, separated by commas")
	sqlAddrs  = flag.String("mysql", "", "MySQL addresses of the replicas; enables queries")
	id        = flag.String("id", "web_1", "ID of the node")
	interval  = flag.Duration("interval", 5*time.Second, "time between pushes")
	certs     = flag.String("certs", "", "directory written by unum cert issue; enables mTLS")
	user      = flag.String("user", "web", "user that the certificate names, for queries")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var tlsConfig *tls.Config
	if *certs != "" {
		tlsConfig = must(loadTLS(*certs))
	}
	key := &pb.NodeKey{NodeType: "web", Id: *id}
	node := &pb.NodeDescription{Key: key, TtlMs: uint32(max(15*time.Second, 3**interval).Milliseconds())}
	publisher := must(newPublisher(strings.Split(*endpoints, ","), tlsConfig, node, *interval))
	defer publisher.release()
	databases := must(openDatabases(strings.Split(*sqlAddrs, ","), tlsConfig, *user))

	var usage processUsage
	// A random first gap keeps nodes that start together from pushing together.
	ticker := time.NewTicker(*interval - rand.N(*interval))
	for tick := int64(1); ctx.Err() == nil; tick++ {
		if err := publisher.push(ctx, usage.nodeInfo(key), queues(), ticks(tick)); err != nil {
			log.Printf("push %d: %v", tick, err)
		} else if *sqlAddrs != "" {
			printTicks(ctx, databases, key)
		}
		select {
		case <-ticker.C:
			if tick == 1 {
				ticker.Reset(*interval)
			}
		case <-ctx.Done():
		}
	}
}

func loadTLS(dir string) (*tls.Config, error) {
	certificate, err := tls.LoadX509KeyPair(dir+"/certificate.pem", dir+"/key.pem")
	if err != nil {
		return nil, err
	}
	authority, err := os.ReadFile(dir + "/replicas-authority.pem")
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, fmt.Errorf("%s/replicas-authority.pem contains no certificate", dir)
	}
	return &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: roots}, nil
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
