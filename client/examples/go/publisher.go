package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "unum/gen/unumv1"
)

const (
	releaseTimeout = time.Second
	clusterHeader  = "unum-cluster"
	pushbackHeader = "grpc-retry-pushback-ms"
)

// publisher implements docs/PROTOCOL.md for one node. It is not safe for concurrent use.
type publisher struct {
	replicas[pb.IngestClient]
	node            *pb.NodeDescription
	instance        *pb.Instance
	cluster         []string // ID of the cluster that issued the epoch
	epoch, sequence uint64   // epoch is 0 without a lease
}

func newPublisher(addrs []string, tlsConfig *tls.Config, node *pb.NodeDescription, interval time.Duration) (*publisher, error) {
	transport := insecure.NewCredentials()
	if tlsConfig != nil {
		transport = credentials.NewTLS(tlsConfig)
	}
	// By default, gRPC waits up to two minutes before it reconnects, which is longer than the node's TTL.
	reconnect := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: attemptTimeout}
	reconnect.Backoff.MaxDelay = attemptTimeout
	p := &publisher{node: node, instance: &pb.Instance{Id: rand.Text()}}
	p.pauseLimit = interval
	p.isRetryable = func(err error) bool {
		permanent := []codes.Code{codes.InvalidArgument, codes.OutOfRange, codes.Unauthenticated, codes.PermissionDenied}
		return !slices.Contains(permanent, status.Code(err))
	}
	// Close the connection to a replica that the pushes have left.
	idle := grpc.WithIdleTimeout(2*interval + attemptTimeout)
	for _, addr := range addrs {
		conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(transport), grpc.WithConnectParams(reconnect), idle)
		if err != nil {
			return nil, err
		}
		p.clients = append(p.clients, pb.NewIngestClient(conn))
	}
	return p, nil
}

func (p *publisher) register(ctx context.Context) error {
	request := &pb.RegisterRequest{Node: p.node.Key, Instance: p.instance, After: new(uint64)}
	for {
		var reply *pb.RegisterReply
		var header, trailer metadata.MD
		err := p.try(ctx, func(ctx context.Context, client pb.IngestClient) (err error) {
			reply, err = client.Register(ctx, request, grpc.Header(&header), grpc.Trailer(&trailer))
			p.delay = pushback(trailer)
			return err
		})
		if err != nil {
			return err
		}
		switch result := reply.Result.(type) {
		case *pb.RegisterReply_Epoch:
			p.cluster, p.epoch, p.sequence = header[clusterHeader], result.Epoch, 0
			return nil
		case *pb.RegisterReply_LastEpoch:
			request.After = &result.LastEpoch
		default:
			return errors.New(reply.GetHeld())
		}
	}
}

// push applies the tables atomically, and registers first if necessary. It blocks during an outage.
func (p *publisher) push(ctx context.Context, tables ...*pb.TableSnapshot) error {
	if p.epoch == 0 {
		if err := p.register(ctx); err != nil {
			return err
		}
	}
	// Every attempt sends the same sequence number and content, so the push is applied once.
	p.sequence++
	push := &pb.Push{Node: p.node, Epoch: p.epoch, Sequence: p.sequence, Tables: tables, Whole: true}
	var reply *pb.PushReply
	err := p.try(ctx, func(ctx context.Context, client pb.IngestClient) error {
		stream, err := client.Publish(ctx)
		if err != nil {
			return err
		}
		// If the stream has failed, Send returns io.EOF and Header nil. Recv returns the cause.
		if err := stream.Send(push); err != nil && err != io.EOF {
			return err
		}
		if header, _ := stream.Header(); header != nil && !slices.Equal(header[clusterHeader], p.cluster) {
			p.epoch = 0 // The cluster was restored from a backup, so epochs start again.
		}
		reply, err = stream.Recv()
		if unavailable := reply.GetUnavailable(); unavailable != nil {
			p.delay = time.Duration(unavailable.RetryAfterMs) * time.Millisecond
			return errors.New(unavailable.Message)
		}
		if err != nil {
			p.delay = pushback(stream.Trailer())
		}
		return err
	})
	if refused := reply.GetRefused(); refused != nil {
		if refused.LeaseLost {
			p.epoch = 0
		}
		return errors.New(refused.Message)
	}
	for _, note := range reply.GetAccepted().GetNotes() {
		log.Print(note)
	}
	return err
}

// pushback returns the delay that an overloaded replica asks for, or 0.
func pushback(trailer metadata.MD) time.Duration {
	for _, value := range trailer[pushbackHeader] {
		if ms, err := strconv.ParseUint(value, 10, 32); err == nil {
			return time.Duration(ms) * time.Millisecond
		}
	}
	return 0
}

// release lets a successor register at once. If it fails, the lease expires after one TTL.
func (p *publisher) release() {
	if p.epoch == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	err := p.try(ctx, func(ctx context.Context, client pb.IngestClient) error {
		_, err := client.Release(ctx, &pb.ReleaseRequest{Node: p.node.Key, Epoch: p.epoch})
		return err
	})
	if err != nil {
		log.Printf("release: %v", err)
	}
}
