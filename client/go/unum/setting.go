package unum

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"unum.invalid/unum.git/client/go/internal/secrets"
)

const (
	settingKeyBytesMax   = 256
	settingValueBytesMax = 4096
)

// Setting is a value that SET CONFIG can change. It has its default until the node has reached the cluster, and
// returns to it after RESET CONFIG.
//
// Get is safe for concurrent use. Call the other methods before Start, which reports any mistake in them.
type Setting[T SettingValue] struct {
	key          string
	defaultValue T
	options      settingOptions[T]
	// Nil stands for the default.
	current atomic.Pointer[T]
}

type settingOptions[T SettingValue] struct {
	choices     []T
	description string
	isSecret    bool
	validate    func(T) error
	onChange    func(T)
}

// NewSetting returns a setting with a key such as log.level. Pass it to Start.
func NewSetting[T SettingValue](key string, defaultValue T) *Setting[T] {
	return &Setting[T]{key: key, defaultValue: defaultValue}
}

// Get returns the current value. It takes no lock.
func (s *Setting[T]) Get() T {
	if current := s.current.Load(); current != nil {
		return *current
	}
	return s.defaultValue
}

// OneOf restricts the setting to these values. SET CONFIG names one as fmt.Sprint writes it, in any case.
func (s *Setting[T]) OneOf(choices ...T) *Setting[T] {
	s.options.choices = append([]T{}, choices...)
	return s
}

// Description sets the text that cluster_config shows.
func (s *Setting[T]) Description(text string) *Setting[T] {
	s.options.description = text
	return s
}

// Secret publishes the value as ******, and keeps it out of errors and the settings file.
// Keys such as db.password are always secret.
func (s *Setting[T]) Secret() *Setting[T] {
	s.options.isSecret = true
	return s
}

// Validate sets a check of new values other than the default. Its error rejects the value, and appears in
// config_change_nodes. It can run several times for one value.
func (s *Setting[T]) Validate(validator func(T) error) *Setting[T] {
	s.options.validate = validator
	return s
}

// OnChange sets a function to call after the value has changed. If it panics, the previous value is restored and the
// change is rejected. If it and the validator take over 5 seconds, the change is failed until they return.
func (s *Setting[T]) OnChange(callback func(T)) *Setting[T] {
	s.options.onChange = callback
	return s
}

// String returns the key. It keeps fmt and slog from showing a secret.
func (s *Setting[T]) String() string {
	return s.key
}

func (s *Setting[T]) addTo(node *Node) error {
	isBlank := func(letter rune) bool { return unicode.IsSpace(letter) || unicode.IsControl(letter) }
	if s.key == "" || len(s.key) > settingKeyBytesMax || !utf8.ValidString(s.key) || strings.ContainsFunc(s.key, isBlank) {
		const remedy = "use up to 256 bytes without spaces, such as log.level"
		return fmt.Errorf("%.64q is not a valid key of a setting; %s", s.key, remedy)
	}

	control := &typedControl[T]{setting: s, options: s.options}
	if err := control.prepare(); err != nil {
		return fmt.Errorf("setting %s: %w", s.key, err)
	}
	return node.settings.add(&slot{
		control:     control,
		key:         s.key,
		dataType:    control.dataType,
		defaultText: control.format(s.defaultValue),
		description: truncate(s.options.description, settingValueBytesMax),
		isSecret:    s.options.isSecret || secrets.IsSecretName(s.key),
	})
}

// control is the node's view of a setting of any type.
type control interface {
	// text returns the current value. It runs none of the program's code.
	text() string
	// set changes the value, or restores the default for nil. It runs the program's code, so it can block.
	set(text *string) error
}

type typedControl[T SettingValue] struct {
	setting *Setting[T]
	// A copy, which later calls of the setting's methods do not change.
	options     settingOptions[T]
	dataType    string
	choiceNames []string
}

func (c *typedControl[T]) prepare() error {
	defaultValue := c.setting.defaultValue
	c.dataType = dataTypeOf[T]()
	if c.options.choices != nil {
		for _, choice := range c.options.choices {
			name := fmt.Sprint(choice)
			isTaken := slices.ContainsFunc(c.choiceNames, func(other string) bool { return strings.EqualFold(other, name) })
			isPlain := name == strings.TrimSpace(name) && !strings.Contains(name, ",") && utf8.ValidString(name)
			if name == "" || isTaken || !isPlain {
				const remedy = "use distinct names without commas or surrounding spaces"
				return fmt.Errorf("the choice %q is invalid; %s", name, remedy)
			}
			c.choiceNames = append(c.choiceNames, name)
		}
		c.dataType = "enum(" + strings.Join(c.choiceNames, ",") + ")"
		if !slices.Contains(c.options.choices, defaultValue) {
			return errors.New("the default is not among the choices; add it")
		}
	}

	text := c.format(defaultValue)
	if len(text) > settingValueBytesMax || !utf8.ValidString(text) {
		return fmt.Errorf("the default is invalid; use at most %d bytes of UTF-8", settingValueBytesMax)
	}
	if _, err := c.parse(text); err != nil {
		return fmt.Errorf("the default is invalid; %w", err)
	}
	return nil
}

func (c *typedControl[T]) format(value T) string {
	if at := slices.Index(c.options.choices, value); at >= 0 {
		return c.choiceNames[at]
	}
	return formatValue(value)
}

// parse fails with a remedy, which does not repeat the text.
func (c *typedControl[T]) parse(text string) (value T, err error) {
	if c.options.choices == nil {
		return parseValue[T](text)
	}
	at := slices.IndexFunc(c.choiceNames, func(name string) bool { return strings.EqualFold(name, text) })
	if at < 0 {
		return value, errors.New("use one of " + strings.Join(c.choiceNames, ", "))
	}
	return c.options.choices[at], nil
}

func (c *typedControl[T]) text() string {
	return c.format(c.setting.Get())
}

func (c *typedControl[T]) set(text *string) (err error) {
	value := c.setting.defaultValue
	if text != nil {
		if value, err = c.parse(*text); err != nil {
			return err
		}
	}
	// A value can be delivered again.
	if value == c.setting.Get() {
		return nil
	}

	// A rollback to the default must always succeed.
	if c.options.validate != nil && value != c.setting.defaultValue {
		if err := guard("validator", func() error { return c.options.validate(value) }); err != nil {
			return err
		}
	}

	previous := c.setting.current.Swap(&value)
	if c.options.onChange == nil {
		return nil
	}
	err = guard("callback", func() error {
		c.options.onChange(value)
		return nil
	})
	if err != nil {
		c.setting.current.Store(previous)
	}
	return err
}
