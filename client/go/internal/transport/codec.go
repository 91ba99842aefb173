package transport

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// Codec encodes the SDK's messages. The program may have replaced gRPC's global codec with one for its own types.
type Codec struct{}

// Name returns the content subtype.
func (Codec) Name() string { return "proto" }

// Marshal encodes into a pooled buffer, because a node sends about the same large message again and again.
func (Codec) Marshal(message any) (mem.BufferSlice, error) {
	size := proto.Size(message.(proto.Message))
	if mem.IsBelowBufferPoolingThreshold(size) {
		encoded, err := proto.Marshal(message.(proto.Message))
		return mem.BufferSlice{mem.SliceBuffer(encoded)}, err
	}

	buffer := buffers.Get(size)
	if _, err := (proto.MarshalOptions{}).MarshalAppend((*buffer)[:0], message.(proto.Message)); err != nil {
		buffers.Put(buffer)
		return nil, err
	}
	return mem.BufferSlice{mem.NewBuffer(buffer, buffers)}, nil
}

// Unmarshal decodes a message.
func (Codec) Unmarshal(data mem.BufferSlice, message any) error {
	return proto.Unmarshal(data.Materialize(), message.(proto.Message))
}

// Unlike gRPC's default pool, this one does not round a push up to a megabyte.
var buffers = mem.NewTieredBufferPool()
