package unum

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"unum.invalid/unum.git/client/go/internal/hostinfo"
	"unum.invalid/unum.git/client/go/internal/transport"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	intervalDefault = 5 * time.Second
	intervalMin     = 100 * time.Millisecond
	intervalMax     = time.Hour

	// A node turns stale after this many intervals without a push. The least TTL outlasts a leader election.
	ttlIntervals = 3
	ttlMin       = 3 * time.Second

	// Long enough to ask the cluster, and then to read the settings file.
	settingsWaitDefault = 2 * time.Second

	closeTimeoutDefault = time.Second
	closeTimeoutMax     = time.Hour

	nodeNameBytesMax    = 64
	descriptionCharsMax = 256

	// Two of a node's 64 labels are internal.
	labelsMax      = 62
	allTablesLabel = "unum.pushes_all_tables"
	inMemoryLabel  = "unum.settings_in_memory"
)

var nodeName = regexp.MustCompile(`^[a-z0-9_.-]+$`)

// Config has the options of a node. Endpoints, Type and ID are required.
type Config struct {
	// Endpoints are the replicas' --listen addresses, as host:port. The node discovers further replicas.
	Endpoints []string

	// Type and ID name the node. Each matches [a-z0-9_.-]{1,64}.
	Type, ID string

	// Version and Labels are shown in the table nodes. There can be 62 labels.
	Version string
	Labels  map[string]string

	// Interval is the time between pushes, from 100 milliseconds to an hour. The default is 5 seconds.
	// The node's TTL is three intervals, and at least 3 seconds.
	Interval time.Duration

	// IgnorePace keeps the interval while the cluster is overloaded. The other nodes then slow down further.
	IgnorePace bool

	// Certs is a certificate directory, as `unum cert issue` writes it. It turns on TLS.
	// The node reloads changed files, but does not renew its certificate.
	Certs string

	// User and Password authenticate in place of a certificate. Certs then needs only replicas-authority.pem.
	User, Password string

	// SettingsFile keeps the settings' last values for a start during an outage. By default it is in the directory
	// that UNUM_STATE_DIR or systemd's STATE_DIRECTORY names. Without either, there is none.
	SettingsFile string

	// SettingsWait is the longest that Start waits for the cluster's settings. The default is 2 seconds.
	// With a negative value, Start does not wait.
	SettingsWait time.Duration

	// RemoveOnClose makes Close remove the node from the cluster, so that its absence raises no alert.
	RemoveOnClose bool

	// CloseTimeout is the longest that Close blocks, up to an hour. The default is 1 second.
	CloseTimeout time.Duration

	// Logger gets a warning when a problem begins, and one when it ends. The default is slog.Default().
	Logger *slog.Logger
}

// resolved checks the options, and returns a copy with the defaults filled in.
func (c Config) resolved() (Config, error) {
	c.Interval = cmp.Or(c.Interval, intervalDefault)
	c.SettingsWait = cmp.Or(c.SettingsWait, settingsWaitDefault)
	c.CloseTimeout = cmp.Or(c.CloseTimeout, closeTimeoutDefault)
	c.Logger = cmp.Or(c.Logger, slog.Default()).With("node", c.Type+"/"+c.ID)
	if c.Interval < intervalMin || c.Interval > intervalMax {
		return c, fmt.Errorf("the interval %s is out of range; use %s to %s", c.Interval, intervalMin, intervalMax)
	}
	if c.CloseTimeout < 0 || c.CloseTimeout > closeTimeoutMax {
		return c, fmt.Errorf("the close timeout %s is out of range; use at most %s", c.CloseTimeout, closeTimeoutMax)
	}

	if len(c.Endpoints) == 0 {
		return c, errors.New("no endpoints specified; use host:port, for example 127.0.0.1:7400")
	}
	endpoints := make([]string, len(c.Endpoints))
	for at, endpoint := range c.Endpoints {
		endpoints[at] = strings.TrimSpace(endpoint)
		if err := transport.CheckAddress(endpoints[at]); err != nil {
			return c, err
		}
	}
	c.Endpoints = endpoints

	if (c.User == "") != (c.Password == "") {
		return c, errors.New("only one of User and Password is set; set both or neither")
	}
	if c.User != "" && c.Certs == "" {
		return c, errors.New("password authentication requires TLS; set Certs to a directory with replicas-authority.pem")
	}
	return c, c.checkDescription()
}

func (c Config) checkDescription() error {
	for _, name := range [][2]string{{"type", c.Type}, {"ID", c.ID}} {
		if len(name[1]) > nodeNameBytesMax || !nodeName.MatchString(name[1]) {
			const remedy = "use 1 to 64 lowercase letters, digits, underscores, dots and hyphens"
			return fmt.Errorf("invalid node %s %q; %s", name[0], name[1], remedy)
		}
	}

	isValid := func(text string) bool {
		return utf8.ValidString(text) && utf8.RuneCountInString(text) <= descriptionCharsMax
	}
	if !isValid(c.Version) {
		return fmt.Errorf("the version is invalid; use at most %d characters of UTF-8", descriptionCharsMax)
	}
	if len(c.Labels) > labelsMax {
		return fmt.Errorf("the node has %d labels; use at most %d", len(c.Labels), labelsMax)
	}
	for name, value := range c.Labels {
		if !isValid(name) || !isValid(value) {
			return fmt.Errorf("the label %.64q is invalid; use at most %d characters of UTF-8", name, descriptionCharsMax)
		}
	}
	return nil
}

func (c Config) ttl() time.Duration {
	return max(ttlIntervals*c.Interval, ttlMin)
}

func (c Config) describe(hasSettings bool) *wire.NodeDescription {
	labels := map[string]string{allTablesLabel: "true"}
	maps.Copy(labels, c.Labels)
	if hasSettings {
		labels[inMemoryLabel] = "true"
	}
	return &wire.NodeDescription{
		Key:     &wire.NodeKey{NodeType: c.Type, Id: c.ID},
		Ip:      hostinfo.IP(),
		Version: c.Version,
		Labels:  labels,
		TtlMs:   uint32(c.ttl().Milliseconds()),
	}
}
