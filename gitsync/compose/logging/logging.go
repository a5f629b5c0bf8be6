// Package logging parses the logging section of a service, which uses Docker's log drivers and
// their options. It does not open connections or resolve addresses.
package logging

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// options holds a service's Docker logging options. An invalid option is only a warning, and the
// logs then stay on the node: a logging mistake should not block a deployment.
type options struct {
	driver    string
	remaining map[string]string // options not yet consumed
	warn      func(format string, args ...any)
}

// Read returns the log configuration for a driver and its options. An empty driver selects the
// default. It calls warn for each option that has no effect.
func Read(driver string, opts map[string]string, warn func(format string, args ...any)) (logging swarm.Logging) {
	o := options{cmp.Or(driver, "json-file"), maps.Clone(opts), warn}
	switch o.driver {
	case "json-file":
		o.rotation(&logging, "", 1)
		o.takeIfFalse("compress")
	case "local":
		o.rotation(&logging, "", 5)
		o.takeIfFalse("compress")
	case "none":
		logging.Off = true
	case swarm.LogSyslog, swarm.LogGELF, swarm.LogFluentd, swarm.LogJournald:
		o.rotation(&logging, "cache-", 5)
		o.takeIfFalse("cache-compress")
		o.takeIfFalse("cache-disabled")
		logging.Receiver = o.receiver()
	default:
		return logging // the caller reports unknown drivers
	}
	o.buffer(&logging)

	for _, name := range slices.Sorted(maps.Keys(o.remaining)) {
		o.warn("%s has no effect with the %s driver", name, o.driver)
	}
	return logging
}

// take returns the value of an option and marks it as consumed.
func (o options) take(name string) string {
	value := o.remaining[name]
	delete(o.remaining, name)
	return value
}

// takeIfFalse marks an unsupported boolean option as consumed if it is false. With any other value,
// the option stays unconsumed and later causes a warning.
func (o options) takeIfFalse(name string) {
	if boolean.IsFalse(cmp.Or(o.remaining[name], "false")) {
		delete(o.remaining, name)
	}
}

// parseOption consumes and parses an option. It returns the zero value if the option is unset or
// invalid.
func parseOption[T any](o options, name, example string, parse func(string) (T, error)) (value T) {
	text := o.take(name)
	if text == "" {
		return value
	}
	parsed, err := parse(text)
	if err != nil {
		o.warn("%s: invalid value %q has no effect; use %s", name, text, example)
		return value
	}
	return parsed
}

// rotation parses the log rotation options. If max-size is set without max-file, the number of
// files is defaultFiles, as in Docker.
func (o options) rotation(logging *swarm.Logging, prefix string, defaultFiles int) {
	logging.Size = parseOption(o, prefix+"max-size", "a size such as 10m", positive(units.FromHumanSize))
	logging.Files = parseOption(o, prefix+"max-file", "a positive number", func(text string) (int, error) {
		count, err := positive(func(text string) (int64, error) { return strconv.ParseInt(text, 10, 16) })(text)
		return int(count), err
	})
	if logging.Size > 0 && logging.Files == 0 {
		logging.Files = defaultFiles
	}
}

func positive(parse func(string) (int64, error)) func(string) (int64, error) {
	return func(text string) (int64, error) {
		value, err := parse(text)
		if err == nil && value < 1 {
			err = strconv.ErrRange
		}
		return value, err
	}
}

// buffer parses the options that set the buffer size for a remote log receiver. Unsent lines are
// buffered in the rotated log files. The rotation limits are therefore raised until the buffer fits
// in those files with one file to spare.
func (o options) buffer(logging *swarm.Logging) {
	if mode := o.take("mode"); mode != "" && mode != "blocking" && mode != "non-blocking" {
		o.warn("mode: invalid value %q; use non-blocking, which is how logging always works", mode)
	}
	size := parseOption(o, "max-buffer-size", "a size such as 4m", positive(units.RAMInBytes))
	if o.driver == swarm.LogFluentd {
		size = max(size, parseOption(o, "fluentd-buffer-limit", "a size such as 4m", positive(units.RAMInBytes)))
	}
	const minBuffer = 20 << 20 // always available
	if logging.Receiver != nil && size > minBuffer {
		logging.Files = max(logging.Files, 3)
		logging.Size = max(logging.Size, size/int64(logging.Files-1)+1)
	}
}

var logTagField = lazyregexp.New(`{{\s*\.([A-Za-z]+)\s*}}`)

// tag parses the `tag` option, which is a Docker log tag template.
func (o options) tag() string {
	tag := logTagField.ReplaceAllString(o.take("tag"), "{{.$1}}")
	if strings.Contains(swarm.FillLogTag(tag, nil), "{{") {
		o.warn("tag: %q has no effect; the supported fields are {{.%s}}", tag, strings.Join(swarm.LogTagFields(), "}}, {{."))
		return ""
	}
	return tag
}

// list parses a comma-separated option.
func (o options) list(option string) []string {
	return slices.DeleteFunc(strings.Split(o.take(option), ","), func(name string) bool { return name == "" })
}

func (o options) pattern(option string) string {
	text := o.remaining[option]
	return parseOption(o, option, "a regular expression", func(string) (string, error) {
		_, err := regexp.Compile(text)
		return text, err
	})
}

// receiver returns the destination for log lines, or nil if its address is invalid.
func (o options) receiver() *swarm.LogReceiver {
	to := &swarm.LogReceiver{
		Driver: o.driver, Tag: o.tag(), Labels: o.list("labels"), Env: o.list("env"),
		LabelsRegex: o.pattern("labels-regex"), EnvRegex: o.pattern("env-regex"),
	}
	var ok bool
	switch o.driver {
	case swarm.LogSyslog:
		ok = o.syslog(to)
	case swarm.LogGELF:
		ok = o.gelf(to)
	case swarm.LogFluentd:
		ok = o.fluentd(to)
	default:
		ok = true
	}
	if !ok {
		return nil
	}
	return to
}

func parseDuration(text string) (time.Duration, error) { return duration.Parse(text, 0) }

func parseBool(text string) (bool, error) {
	value, ok := boolean.Parse(text)
	if !ok {
		return false, strconv.ErrSyntax
	}
	return value, nil
}
