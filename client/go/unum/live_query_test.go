package unum

import (
	"strings"
	"testing"

	"unum.invalid/unum.git/client/go/internal/wire"
)

func TestCopyRejectsBatchesThatBreakTheGuarantees(t *testing.T) {
	end := func(revision uint64, rows uint32) *wire.FollowBatch {
		return &wire.FollowBatch{Header: &wire.QueryHeader{Revision: revision}, RowCount: rows}
	}
	added := func(index uint32, width int) []*wire.AddedRow {
		return []*wire.AddedRow{{Index: index, Values: make([]*wire.Value, width)}}
	}

	for _, test := range []struct {
		reply *wire.FollowReply
		want  string
	}{
		{&wire.FollowReply{Batch: &wire.FollowBatch{}}, "no header"},
		{&wire.FollowReply{Batch: end(4, 1)}, "earlier revision"},
		{&wire.FollowReply{Batch: end(5, 2)}, "wrong number of rows"},
		{&wire.FollowReply{Batch: end(5, 0), Removed: []uint32{1}}, "removes a row"},
		{&wire.FollowReply{Batch: end(5, 2), Added: added(2, 1)}, "does not fit"},
		{&wire.FollowReply{Batch: end(5, 2), Added: added(0, 2)}, "does not fit"},
	} {
		var own resultCopy
		first := &wire.FollowReply{Columns: []*wire.ResultColumn{{Name: "a"}}, Added: added(0, 1), Batch: end(5, 1)}
		if err := own.apply(first); err != nil {
			t.Fatal(err)
		}
		if err := own.apply(test.reply); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
}
