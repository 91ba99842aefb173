package unum_test

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"

	"unum.invalid/unum.git/client/go/internal/testcluster"
	"unum.invalid/unum.git/client/go/unum"
)

func TestQueryErrorsHaveCodes(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	node := start(t, configOf(t, cluster.Endpoints...))

	for _, test := range []struct {
		sql  string
		args []any
		code unum.Code
		text string
	}{
		{"SELECT FROM WHERE", nil, "syntax", ""},
		{"SELECT * FROM cluster_missing", nil, "unknown_table", "cluster_missing"},
		{"SELECT ?", []any{make(chan int)}, unum.CodeInvalidRequest, "argument 1"},
		{"SELECT ?", []any{explosive{}}, unum.CodeInvalidRequest, "boom"},
		{"SELECT 'a' AS name", nil, unum.CodeRowMismatch, "no column depth"},
		{"SELECT 'a' AS name, NULL AS depth", nil, unum.CodeRowMismatch, "NULL does not fit int"},
		{"SELECT 'a' AS name, 1.5 AS depth", nil, unum.CodeRowMismatch, "does not fit int"},
		{"SELECT 'a' AS name, '1' AS depth", nil, unum.CodeRowMismatch, "does not fit int"},
	} {
		_, err := unum.Query[queue](limited(t), node, test.sql, test.args...)
		expectError(t, err, test.code, test.text)
	}
}

func TestQueryDecodesDecimalsAndMaps(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	node := start(t, configOf(t, cluster.Endpoints...))

	typed, err := unum.Query[queue](limited(t), node, "SELECT 7 AS name, CAST(12 AS DECIMAL(10, 2)) AS Depth, 0 AS other")
	check(t, err)
	if want := []queue{{"7", 12}}; !slices.Equal(typed.Rows, want) {
		t.Errorf("got %v, want %v", typed.Rows, want)
	}

	maps, err := unum.Query[map[string]any](limited(t), node, "SELECT ? AS a, ? AS b", -1, nil)
	check(t, err)
	if want := []map[string]any{{"a": int64(-1), "b": nil}}; !reflect.DeepEqual(maps.Rows, want) {
		t.Errorf("got %v, want %v", maps.Rows, want)
	}
}

func TestFollowerTracksChangesThroughALeaderKillAndEndsWithItsContext(t *testing.T) {
	cluster := testcluster.Start(t, 3)
	var current atomic.Pointer[[]queue]
	current.Store(&[]queue{})
	node := start(t, configOf(t, cluster.Endpoints...), unum.NewTable("queues", func() []queue { return *current.Load() }))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	follower := unum.Follow[queue](ctx, node, "SELECT name, depth FROM cluster_queues ORDER BY name")

	change := func(rows ...queue) *unum.Result[queue] {
		t.Helper()
		current.Store(&rows)
		var revision uint64
		testcluster.Until(t, func() (err error) {
			revision, err = node.PushNow(limited(t))
			return err
		})
		result, err := follower.WaitForRevision(limited(t), revision)
		check(t, err)
		if !slices.Equal(result.Rows, rows) {
			t.Fatalf("got %v, want %v", result.Rows, rows)
		}
		return result
	}
	first := change(queue{"b", 1}, queue{"d", 1}, queue{"f", 1})
	change(queue{"a", 1}, queue{"b", 1}, queue{"e", 1}, queue{"f", 2}, queue{"g", 1})
	cluster.KillLeader()
	change(queue{"e", 1})
	last := change(queue{"e", 1})
	expectText(t, first.Rows, "[{b 1} {d 1} {f 1}]")

	cancelled, cancelWait := context.WithCancel(t.Context())
	cancelWait()
	if _, err := follower.WaitForChange(cancelled, last); !errors.Is(err, context.Canceled) {
		t.Errorf("a wait without a change returned %v", err)
	}

	cancel()
	_, err := follower.WaitForChange(limited(t), last)
	expectError(t, err, unum.CodeClosed, "follower has ended")
	if result := follower.Get(); result.IsCurrent() || len(result.Rows) != 1 {
		t.Errorf("the ended follower has %+v", result)
	}
}
