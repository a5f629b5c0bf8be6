package logging

import (
	"cmp"
	"net"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// address parses SCHEME://HOST:PORT or SCHEME:///PATH into the receiver and reports whether it is
// valid. If defaultPort is empty, the port is required.
func (o options) address(to *swarm.LogReceiver, option, text, defaultPort string, schemes ...string) bool {
	u, err := url.Parse(text)
	if err != nil || !slices.Contains(schemes, u.Scheme) {
		o.warn("%s: invalid address %q, so logs stay on the node; use %s://HOST:PORT", option, text, schemes[0])
		return false
	}
	to.Network = strings.TrimPrefix(u.Scheme, "tcp+")
	if strings.HasPrefix(u.Scheme, "unix") {
		to.Address = path.Clean(u.Path)
		if !path.IsAbs(to.Address) {
			o.warn("%s: %q has no socket path, so logs stay on the node; use %s:///PATH", option, text, u.Scheme)
		}
		return path.IsAbs(to.Address)
	}
	if defaultPort = cmp.Or(u.Port(), defaultPort); u.Hostname() == "" || defaultPort == "" {
		o.warn("%s: %q has no host or port, so logs stay on the node; use %s://HOST:PORT", option, text, u.Scheme)
		return false
	}
	to.Address = net.JoinHostPort(u.Hostname(), defaultPort)
	return true
}

// facilities lists the syslog facilities, indexed by their numeric codes.
var facilities = []string{"kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv", "ftp",
	"", "", "", "", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"}

func (o options) syslog(to *swarm.LogReceiver) bool {
	to.Facility = slices.Index(facilities, "daemon")
	if text := o.take("syslog-facility"); text != "" {
		number, err := strconv.Atoi(text)
		if err != nil {
			number = slices.Index(facilities, text)
		}
		if number < 0 || number >= len(facilities) {
			o.warn("syslog-facility: unknown facility %q; using daemon", text)
			number = to.Facility
		}
		to.Facility = number
	}
	to.Format = o.take("syslog-format")
	if !slices.Contains([]string{"", "rfc3164", "rfc5424", "rfc5424micro"}, to.Format) {
		o.warn("syslog-format: %q has no effect; use rfc3164, rfc5424 or rfc5424micro", to.Format)
		to.Format = ""
	}

	to.CA, to.Cert, to.Key = o.take("syslog-tls-ca-cert"), o.take("syslog-tls-cert"), o.take("syslog-tls-key")
	_, to.Unverified = o.remaining["syslog-tls-skip-verify"] // presence alone enables it, as in Docker
	delete(o.remaining, "syslog-tls-skip-verify")
	text := o.take("syslog-address")
	if text == "" || text == "unix:///dev/log" || text == "unixgram:///dev/log" {
		return true // the node's local syslog
	}
	return o.address(to, "syslog-address", text, "514", "udp", "tcp", "tcp+tls", "unix", "unixgram")
}

func (o options) gelf(to *swarm.LogReceiver) bool {
	ok := o.address(to, "gelf-address", o.take("gelf-address"), "", "udp", "tcp")
	if to.Network != "udp" {
		return ok // any remaining options are reported as having no effect
	}
	to.Compression = o.take("gelf-compression-type")
	if !slices.Contains([]string{"", "gzip", "zlib", "none"}, to.Compression) {
		o.warn("gelf-compression-type: unknown type %q; using gzip", to.Compression)
		to.Compression = ""
	}
	to.Level = parseOption(o, "gelf-compression-level", "a number from -1 to 9", func(text string) (int, error) {
		level, err := strconv.Atoi(text)
		if err == nil && (level < -1 || level > 9) {
			err = strconv.ErrRange
		}
		return level, err
	})
	return ok
}

func (o options) fluentd(to *swarm.LogReceiver) bool {
	o.take("fluentd-async") // delivery is always asynchronous
	o.take("fluentd-async-connect")
	to.SubSecond = parseOption(o, "fluentd-sub-second-precision", "true or false", parseBool)
	to.Confirmed = parseOption(o, "fluentd-request-ack", "true or false", parseBool)
	to.Timeout = parseOption(o, "fluentd-write-timeout", "a duration such as 5s", parseDuration)

	text := o.take("fluentd-address")
	switch {
	case text == "":
		text = "tcp://127.0.0.1"
	case !strings.Contains(text, "://"):
		text = "tcp://" + text
	}
	return o.address(to, "fluentd-address", text, "24224", "tcp", "tls", "unix")
}
