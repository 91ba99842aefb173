package main

import (
	"runtime"
	"syscall"
	"time"

	pb "unum/gen/unumv1"
)

// queues stands for your program's state. Each push replaces its rows.
func queues() *pb.TableSnapshot {
	columns := []*pb.Column{
		{Name: "name", DataType: pb.DataType_DATA_TYPE_TEXT},
		{Name: "depth", DataType: pb.DataType_DATA_TYPE_INT64},
	}
	return table("queues", columns, row(text("mail"), integer(12)), row(text("billing"), integer(3)))
}

// ticks is append-only, so a push that was applied twice would leave a duplicate row.
func ticks(tick int64) *pb.TableSnapshot {
	snapshot := table("ticks", []*pb.Column{{Name: "tick", DataType: pb.DataType_DATA_TYPE_INT64}}, row(integer(tick)))
	snapshot.Added = &pb.Kept{Rows: 1000}
	return snapshot
}

// processUsage is the CPU time that the process had used at the previous sample.
type processUsage struct {
	at  time.Time
	cpu time.Duration
}

func (previous *processUsage) nodeInfo(key *pb.NodeKey) *pb.TableSnapshot {
	var usage syscall.Rusage
	cpu := &pb.Value{} // NULL until there are two samples
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) == nil {
		now := processUsage{time.Now(), time.Duration(usage.Utime.Nano() + usage.Stime.Nano())}
		if !previous.at.IsZero() {
			cpu.Kind = &pb.Value_Float64Value{Float64Value: 100 * float64(now.cpu-previous.cpu) / float64(now.at.Sub(previous.at))}
		}
		*previous = now
	}
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	memory := &pb.Value{Kind: &pb.Value_Uint64Value{Uint64Value: stats.Sys - stats.HeapReleased}}
	columns := []*pb.Column{
		{Name: "node_type", DataType: pb.DataType_DATA_TYPE_TEXT},
		{Name: "id", DataType: pb.DataType_DATA_TYPE_TEXT},
		{Name: "process_cpu", DataType: pb.DataType_DATA_TYPE_FLOAT64, Nullable: true},
		{Name: "process_memory", DataType: pb.DataType_DATA_TYPE_UINT64},
	}
	return table("node_info", columns, row(text(key.NodeType), text(key.Id), cpu, memory))
}

func table(name string, columns []*pb.Column, rows ...*pb.Row) *pb.TableSnapshot {
	schema := &pb.TableSchema{Name: name, Columns: columns}
	return &pb.TableSnapshot{Schema: schema, Rows: rows, CollectedAtUs: time.Now().UnixMicro()}
}

func row(values ...*pb.Value) *pb.Row { return &pb.Row{Values: values} }
func text(s string) *pb.Value         { return &pb.Value{Kind: &pb.Value_TextValue{TextValue: s}} }
func integer(n int64) *pb.Value       { return &pb.Value{Kind: &pb.Value_Int64Value{Int64Value: n}} }
