package unum_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"unum.invalid/unum.git/client/go/internal/testcluster"
	"unum.invalid/unum.git/client/go/unum"
)

func TestSettingsOfGoTypesTakeWhatTheClusterAccepts(t *testing.T) {
	type mode string
	cluster := testcluster.Start(t, 1)
	level := unum.NewSetting("level", slog.LevelInfo).OneOf(slog.LevelDebug, slog.LevelInfo)
	named := unum.NewSetting("mode", mode("fast"))
	ratio := unum.NewSetting("ratio", float32(0.1))
	small := unum.NewSetting("small", uint8(1))
	timeout := unum.NewSetting("timeout", time.Second)
	node := start(t, configOf(t, cluster.Endpoints...), level, named, ratio, small, timeout)
	push(t, node)

	cluster.SQL("SET CONFIG web level = 'debug', mode = 'safe', ratio = 0.3, timeout = '1d 1.5h' WAIT")
	expectText(t, fmt.Sprint(level.Get(), named.Get(), ratio.Get(), timeout.Get()), "DEBUGsafe0.3 25h30m0s")
	cluster.Expect("SELECT type, value FROM cluster_config WHERE node_type = 'web' ORDER BY `key`",
		"enum(DEBUG,INFO)|DEBUG", "text|safe", "number|0.3", "integer|1", "duration|1530m")

	cluster.SQL("SET CONFIG web small = 256")
	cluster.Await("SELECT state, error FROM config_change_nodes WHERE `key` = 'small'", "rejected|use an integer from 0 to 255")
}

func TestCallbackCanUseAndCloseItsNode(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	nodes, outcomes := make(chan *unum.Node, 1), make(chan error, 2)
	setting := unum.NewSetting("enabled", true).OnChange(func(bool) {
		node := <-nodes
		_, err := node.PushNow(limited(t))
		outcomes <- err
		outcomes <- node.Close()
	})
	node := start(t, configOf(t, cluster.Endpoints...), setting)
	nodes <- node
	push(t, node)

	cluster.SQL("SET CONFIG web enabled = false")
	check(t, <-outcomes)
	check(t, <-outcomes)
	cluster.Expect("SELECT status FROM nodes WHERE id = 'web_1'", "stopped")
}

func TestSecretArrivesOverTLSAndStaysOutOfTheFileAndTheLog(t *testing.T) {
	cluster := testcluster.StartSecure(t)
	var log strings.Builder
	config := configOf(t, cluster.Endpoints...)
	config.Certs = cluster.Issue("node/web/web_1")
	config.SettingsFile = filepath.Join(t.TempDir(), "settings.json")
	config.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	pin, size := unum.NewSetting("pin", "").Secret(), unum.NewSetting("size", 1)
	node := start(t, config, pin, size)
	push(t, node)

	// The cluster can encrypt once the node's stream has delivered its key.
	cluster.SQL("SET CONFIG web size = 2 WAIT")
	cluster.SQL("SET CONFIG web pin = 'hush' WAIT")
	expectText(t, pin.Get(), "hush")
	check(t, node.Close())

	file, err := os.ReadFile(config.SettingsFile)
	check(t, err)
	expectText(t, string(file), `"size": "2"`)
	if shown := fmt.Sprintf("%s %s %+v", file, &log, pin); strings.Contains(shown, "hush") {
		t.Errorf("the secret appears in %s", shown)
	}
}

func TestNodeRejectsAnotherClustersReplica(t *testing.T) {
	own, other := testcluster.StartSecure(t), testcluster.StartSecure(t)
	config := configOf(t, other.Endpoints...)
	config.Certs = own.Issue("user/root")

	_, err := start(t, config).PushNow(limited(t))
	expectError(t, err, unum.CodeUnreachable, "cannot verify the replica's certificate")
}
