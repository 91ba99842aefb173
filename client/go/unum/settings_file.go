package unum

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	settingsFileFormat   = 1
	settingsFileBytesMax = 16 << 20
)

// settingsFile keeps a node's last values, for a start during an outage. All SDKs have the same format.
type settingsFile struct {
	path, nodeType string
}

type settingsFileContents struct {
	Format   int               `json:"format"`
	NodeType string            `json:"node_type"`
	Values   map[string]string `json:"values"`
}

// findSettingsFile returns nil if there is none. The default name has a hash of the endpoints, so that a program that
// is pointed at another cluster does not start with this one's values.
func findSettingsFile(config Config) *settingsFile {
	if config.SettingsFile != "" {
		return &settingsFile{config.SettingsFile, config.Type}
	}
	directory := os.Getenv("UNUM_STATE_DIR")
	// systemd lists several directories like a PATH.
	if listed := filepath.SplitList(os.Getenv("STATE_DIRECTORY")); directory == "" && len(listed) > 0 {
		directory = listed[0]
	}
	if directory == "" {
		return nil
	}

	hash := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(config.Endpoints)), "\n")))
	name := fmt.Sprintf("unum-settings-%s-%x.json", config.Type, hash[:8])
	return &settingsFile{filepath.Join(directory, name), config.Type}
}

// read returns nil if the file does not exist. The error for a damaged file is a *json.SyntaxError.
func (f *settingsFile) read() (map[string]string, error) {
	found, err := os.Stat(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if !found.Mode().IsRegular() || found.Size() > settingsFileBytesMax {
		return nil, fmt.Errorf("it is not a regular file of up to %d bytes", settingsFileBytesMax)
	}

	text, err := os.ReadFile(f.path)
	if err != nil {
		return nil, err
	}
	var contents settingsFileContents
	if err := json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), &contents); err != nil {
		return nil, err
	}
	if contents.Format != settingsFileFormat || contents.Values == nil {
		return nil, fmt.Errorf("it has the unknown format %d", contents.Format)
	}
	if contents.NodeType != f.nodeType {
		return nil, fmt.Errorf("it belongs to node type %q", contents.NodeType)
	}
	return contents.Values, nil
}

// update stores values, and removes the keys that have nil. Other keys stay, because the deploy that dropped them may
// be rolled back. It replaces a damaged file, but not one that another program needs.
func (f *settingsFile) update(changes map[string]*string) error {
	known, err := f.read()
	if _, isDamaged := errors.AsType[*json.SyntaxError](err); err != nil && !isDamaged {
		return err
	}

	values := map[string]string{}
	maps.Copy(values, known)
	for key, value := range changes {
		if value == nil {
			delete(values, key)
		} else {
			values[key] = *value
		}
	}
	if known != nil && maps.Equal(known, values) {
		return nil
	}

	text, err := json.MarshalIndent(settingsFileContents{settingsFileFormat, f.nodeType, values}, "", "  ")
	if err != nil {
		return err
	}
	return f.replace(text)
}

// replace writes atomically, because several processes can share the file.
func (f *settingsFile) replace(text []byte) error {
	// A symbolic link may lead to the volume that outlives the container.
	path := f.path
	if target, err := os.Readlink(path); err == nil && filepath.IsAbs(target) {
		path = target
	} else if err == nil {
		path = filepath.Join(filepath.Dir(path), target)
	}

	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.new")
	if err != nil {
		return err
	}
	// After the rename, there is nothing to remove.
	defer os.Remove(file.Name())
	_, err = file.Write(text)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}

// loadFile applies the file's values.
func (s *settings) loadFile(ctx context.Context) {
	values, err := s.readFileWithin(ctx)
	if err != nil {
		err = fmt.Errorf("cannot read %s: %w", s.file.path, err)
		s.node.status.update(func(status *Status) { status.SettingsFileErr = err })
	}
	if values == nil {
		return
	}

	var assignments []assignment
	for _, slot := range s.slots {
		if text, found := values[slot.key]; found {
			assignments = append(assignments, assignment{key: slot.key, text: &text})
		}
	}
	s.apply(ctx, assignments)
	s.node.status.update(func(status *Status) { status.SettingsOrigin = OriginFile })
}

// readFileWithin gives up on a file system that hangs.
func (s *settings) readFileWithin(ctx context.Context) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	var values map[string]string
	done := make(chan error, 1)
	s.node.calls.start(func() {
		var err error
		values, err = s.file.read()
		done <- err
	})

	select {
	case err := <-done:
		return values, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// keepSaving saves the values after each message from the cluster, also after one just before the node closes.
func (s *settings) keepSaving() {
	for {
		select {
		case <-s.unsaved:
			s.save()
		case <-s.node.ctx.Done():
			if s.unsaved.take() {
				s.save()
			}
			return
		}
	}
}

func (s *settings) save() {
	failures := s.node.status.get().SettingErrors
	changes := map[string]*string{}
	for _, slot := range s.slots {
		// Another version of the program may accept a value that this one has rejected.
		if failures[slot.key] != nil {
			continue
		}
		changes[slot.key] = nil
		if text := slot.text(); text != slot.defaultText && !slot.hides(text) {
			changes[slot.key] = &text
		}
	}

	err := s.file.update(changes)
	if err != nil {
		err = fmt.Errorf("cannot write %s: %w", s.file.path, err)
	}
	s.node.status.update(func(status *Status) { status.SettingsFileErr = err })
}
