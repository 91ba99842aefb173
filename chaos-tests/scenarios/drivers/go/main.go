// The driver of the Go SDK. ../../README.md defines its protocol. It is built within the module client/go.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"unum.invalid/unum.git/client/go/unum"
)

type row struct {
	Route    string
	Requests int64
	Errors   int64
	Seconds  float64
}

type resultRow struct {
	Route    string `json:"route"`
	Requests int64  `json:"requests"`
}

// command has the fields of all commands.
type command struct {
	Command string
	start

	Table, Name, Behavior, Histogram, Key string
	Rows                                  []row
	Observations                          []struct {
		Labels []string
		Value  string
	}

	SQL        string
	Parameters []any
	Until      string
	Revision   uint64
	Timeout    float64
}

type start struct {
	Endpoints             []string
	NodeType              string `json:"node_type"`
	ID, Version           string
	Labels                map[string]string
	Interval              float64
	StopTimeout           float64 `json:"stop_timeout"`
	RemoveOnStop          bool    `json:"remove_on_stop"`
	IgnorePace            bool    `json:"ignore_pace"`
	Certs, User, Password string
	SettingsFile          string `json:"settings_file"`

	Tables     []tableSpec
	Histograms []histogramSpec
	Settings   []settingSpec
}

type tableSpec struct {
	Name, Behavior              string
	Rows                        []row
	Key, Counters               []string
	Partial                     bool
	Requests, Failures, Seconds string
}

type histogramSpec struct {
	Name           string
	Labels, Bounds []string
}

type settingSpec struct {
	Key, Type, Description, Behavior string
	Default                          json.RawMessage
	Choices                          []string
	Secret                           bool
	Rejects                          []json.RawMessage
	NotAbove                         string `json:"not_above"`
	NotBelow                         string `json:"not_below"`
}

// hook is a provider or a callback.
type hook struct {
	changed  *sync.Cond
	behavior string
	calls    []any
	rows     []row
}

func (h *hook) locked(access func()) {
	h.changed.L.Lock()
	defer h.changed.L.Unlock()
	access()
	h.changed.Broadcast()
}

func (h *hook) enter(argument any) (rows []row, err error) {
	h.locked(func() {
		h.calls = append(h.calls, argument)
		for h.behavior == "hang" {
			h.changed.Wait()
		}
		if h.behavior == "fail" {
			err = errors.New("told to fail")
		}
		rows = h.rows
	})
	return rows, err
}

func (h *hook) arguments() (calls []any) {
	h.locked(func() { calls = append([]any{}, h.calls...) })
	return calls
}

type driver struct {
	node       *unum.Node
	hooks      map[string]*hook
	histograms map[string]*unum.Histogram
	settings   map[string]func() any

	follower    *unum.Follower[resultRow]
	unfollow    context.CancelFunc
	lastAwaited *unum.Result[resultRow]
}

func main() {
	var d driver
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var c command
		err := input.Decode(&c)
		if errors.Is(err, io.EOF) {
			d.stop()
			return
		}
		check(err)

		value, err := d.run(c)
		reply := map[string]any{"ok": value}
		if err != nil {
			reply = map[string]any{"error": err.Error()}
		}
		check(output.Encode(reply))
	}
}

func (d *driver) run(c command) (any, error) {
	ctx := context.Background()
	limited, cancel := context.WithTimeout(ctx, seconds(c.Timeout))
	defer cancel()

	switch c.Command {
	case "start":
		return nil, d.start(c.start)
	case "stop":
		d.stop()
	case "push_now":
		return d.node.PushNow(ctx)
	case "status":
		return describeStatus(d.node.Status()), nil
	case "set_rows":
		d.hooks[c.Table].locked(func() { d.hooks[c.Table].rows = c.Rows })
	case "set_behavior":
		d.hooks[c.Name].locked(func() { d.hooks[c.Name].behavior = c.Behavior })
	case "calls":
		return len(d.hooks[c.Name].arguments()), nil
	case "changes":
		return d.hooks[c.Key].arguments(), nil
	case "observe":
		for _, observation := range c.Observations {
			d.histograms[c.Histogram].Observe(number(observation.Value), observation.Labels...)
		}
	case "settings":
		values := map[string]any{}
		for key, get := range d.settings {
			values[key] = get()
		}
		return values, nil
	case "wait_for_settings":
		return d.node.WaitForSettings(limited), nil
	case "query":
		result, err := unum.Query[resultRow](ctx, d.node, c.SQL, c.Parameters...)
		return describeResult(result), err
	case "follow":
		ctx, d.unfollow = context.WithCancel(ctx)
		d.follower = unum.Follow[resultRow](ctx, d.node, c.SQL, c.Parameters...)
	case "follower":
		return map[string]any{"result": describeResult(d.follower.Get()), "error": message(d.follower.Err())}, nil
	case "wait":
		result, err := d.wait(limited, c.Until, c.Revision)
		if err == nil {
			d.lastAwaited = result
		}
		return describeResult(result), err
	case "unfollow":
		d.unfollow()
	default:
		log.Fatalf("unknown command %q", c.Command)
	}
	return nil, nil
}

func (d *driver) start(s start) (err error) {
	*d = driver{hooks: map[string]*hook{}, histograms: map[string]*unum.Histogram{}, settings: map[string]func() any{}}
	var parts []unum.Part
	for _, spec := range s.Tables {
		hook := d.addHook(spec.Name, spec.Behavior)
		hook.rows = spec.Rows
		table := unum.NewTableContext(spec.Name, func(context.Context) ([]row, error) { return hook.enter(nil) })
		table.Key(spec.Key...).Counters(spec.Counters...).Roles(spec.Requests, spec.Failures, spec.Seconds)
		if spec.Partial {
			table.Partial()
		}
		parts = append(parts, table)
	}
	for _, spec := range s.Histograms {
		var bounds []float64
		if spec.Bounds != nil {
			bounds = []float64{}
		}
		for _, bound := range spec.Bounds {
			bounds = append(bounds, number(bound))
		}
		d.histograms[spec.Name] = unum.NewHistogram(spec.Name, spec.Labels, bounds...)
		parts = append(parts, d.histograms[spec.Name])
	}
	for _, spec := range s.Settings {
		parts = append(parts, d.newSetting(spec))
	}

	d.node, err = unum.Start(unum.Config{
		Endpoints:     s.Endpoints,
		Type:          s.NodeType,
		ID:            s.ID,
		Version:       s.Version,
		Labels:        s.Labels,
		Interval:      seconds(s.Interval),
		CloseTimeout:  seconds(s.StopTimeout),
		RemoveOnClose: s.RemoveOnStop,
		IgnorePace:    s.IgnorePace,
		Certs:         s.Certs,
		User:          s.User,
		Password:      s.Password,
		SettingsFile:  s.SettingsFile,
		Logger:        slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}, parts...)
	return err
}

func (d *driver) stop() {
	if d.node != nil {
		// The SDK also logs the error, which is all that the protocol asks for.
		_ = d.node.Close()
	}
}

func (d *driver) addHook(name, behavior string) *hook {
	d.hooks[name] = &hook{changed: sync.NewCond(&sync.Mutex{}), behavior: behavior}
	return d.hooks[name]
}

func (d *driver) newSetting(spec settingSpec) unum.Part {
	switch spec.Type {
	case "boolean":
		return typedSetting[bool](d, spec)
	case "integer":
		return typedSetting[int64](d, spec)
	case "number":
		return typedSetting[float64](d, spec)
	case "duration":
		return typedSetting[time.Duration](d, spec)
	case "text":
		return typedSetting[string](d, spec)
	case "enum":
		return typedSetting[string](d, spec).OneOf(spec.Choices...)
	}
	log.Fatalf("unknown type %q", spec.Type)
	return nil
}

func typedSetting[T unum.SettingValue](d *driver, spec settingSpec) *unum.Setting[T] {
	hook := d.addHook(spec.Key, spec.Behavior)
	setting := unum.NewSetting(spec.Key, fromJSON[T](spec.Default)).Description(spec.Description)
	d.settings[spec.Key] = func() any { return toJSON(setting.Get()) }
	if spec.Secret {
		setting.Secret()
	}

	setting.Validate(func(value T) error {
		isAbove := spec.NotAbove != "" && any(value).(int64) > d.settings[spec.NotAbove]().(int64)
		isBelow := spec.NotBelow != "" && any(value).(int64) < d.settings[spec.NotBelow]().(int64)
		isListed := slices.ContainsFunc(spec.Rejects, func(raw json.RawMessage) bool { return fromJSON[T](raw) == value })
		if !isAbove && !isBelow && !isListed {
			return nil
		}
		text, err := json.Marshal(toJSON(value))
		check(err)
		return fmt.Errorf("%s is not allowed", text)
	})
	return setting.OnChange(func(value T) {
		if _, err := hook.enter(toJSON(value)); err != nil {
			panic(err)
		}
	})
}

func (d *driver) wait(ctx context.Context, until string, revision uint64) (*unum.Result[resultRow], error) {
	switch until {
	case "result":
		return d.follower.WaitForResult(ctx)
	case "change":
		return d.follower.WaitForChange(ctx, d.lastAwaited)
	case "revision":
		return d.follower.WaitForRevision(ctx, revision)
	case "empty":
		return d.follower.WaitUntilEmpty(ctx, revision)
	}
	log.Fatalf("cannot wait until %q", until)
	return nil, nil
}

func describeStatus(status unum.Status) map[string]any {
	var revision *uint64
	if status.Revision > 0 {
		revision = &status.Revision
	}
	return map[string]any{
		"revision":            revision,
		"is_publishing":       status.IsPublishing(),
		"error":               message(status.Err),
		"settings_file_error": message(status.SettingsFileErr),
		"certificate_error":   message(status.CertificateErr),
		"table_errors":        messages(status.TableErrors),
		"setting_errors":      messages(status.SettingErrors),
		"settings_origin":     status.SettingsOrigin,
	}
}

func describeResult(result *unum.Result[resultRow]) any {
	if result == nil {
		return nil
	}
	return map[string]any{"rows": result.Rows, "revision": result.Revision, "is_current": result.IsCurrent()}
}

func message(err error) any {
	if err == nil {
		return nil
	}
	return err.Error()
}

func messages(errs map[string]error) map[string]any {
	texts := map[string]any{}
	for name, err := range errs {
		texts[name] = message(err)
	}
	return texts
}

func fromJSON[T any](raw json.RawMessage) (value T) {
	if duration, ok := any(&value).(*time.Duration); ok {
		*duration = seconds(fromJSON[float64](raw))
	} else {
		check(json.Unmarshal(raw, &value))
	}
	return value
}

func toJSON(value any) any {
	if duration, ok := value.(time.Duration); ok {
		return duration.Seconds()
	}
	return value
}

func seconds(count float64) time.Duration {
	return time.Duration(count * float64(time.Second))
}

func number(text string) float64 {
	value, err := strconv.ParseFloat(text, 64)
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
