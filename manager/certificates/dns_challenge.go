package certificates

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"github.com/gitswarm/gitswarm/internal/util/shellwords"
)

const (
	commandTimeout = 5 * time.Minute
	recordTTL      = 60 // seconds
)

// ParseRecords parses a DNS provider setting, which is either a command or
// rfc2136://SERVER?key=FILE. It returns nil if text is empty.
func ParseRecords(text string) (Records, error) {
	if strings.HasPrefix(text, "rfc2136://") {
		return parseRFC2136(text)
	}
	words, err := shellwords.Split(text)
	if err != nil {
		return nil, fmt.Errorf("the command for DNS records %w", err)
	}
	if len(words) == 0 {
		return nil, nil
	}
	return execProvider{words: words}, nil
}

// execProvider manages records by running a command. As with lego's exec provider, the arguments
// are "present" or "cleanup", the record name and the value.
type execProvider struct {
	words []string
}

// Set implements Records.
func (c execProvider) Set(ctx context.Context, name, value string) error {
	return c.run(ctx, "present", name, value)
}

// Remove implements Records.
func (c execProvider) Remove(ctx context.Context, name, value string) error {
	return c.run(ctx, "cleanup", name, value)
}

func (c execProvider) run(ctx context.Context, args ...string) error {
	ctx, stop := context.WithTimeout(ctx, commandTimeout)
	defer stop()
	cmd := exec.CommandContext(ctx, c.words[0], append(slices.Clone(c.words[1:]), args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	err := cmd.Run()
	if ctx.Err() != nil {
		return fmt.Errorf("%s timed out after %s: %w", c.words[0], commandTimeout, ctx.Err())
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %s", c.words[0], err, oneLine(output.String()))
	}
	return nil
}

// rfc2136Provider manages records with dynamic DNS updates (RFC 2136).
type rfc2136Provider struct {
	server    string // host:port of the primary nameserver
	key       string // TSIG key name
	algorithm string
	secret    string // base64
}

var (
	keyName      = regexp.MustCompile(`key\s+"?([^"\s{]+)"?\s*\{`)
	keyAlgorithm = regexp.MustCompile(`algorithm\s+"?([^"\s;]+)"?\s*;`)
	keySecret    = regexp.MustCompile(`secret\s+"?([^"\s;]+)"?\s*;`)
)

// parseRFC2136 parses an rfc2136:// URL and reads the TSIG key file that it names, in the format of
// tsig-keygen and BIND.
func parseRFC2136(text string) (Records, error) {
	serverURL, err := url.Parse(text)
	if err != nil || serverURL.Host == "" {
		return nil, fmt.Errorf("invalid DNS server URL %q; use the form rfc2136://ns1.example.org?key=/etc/gitswarm/dns.key", text)
	}
	u := rfc2136Provider{server: serverURL.Host}
	if serverURL.Port() == "" {
		u.server = net.JoinHostPort(serverURL.Hostname(), "53")
	}
	file := serverURL.Query().Get("key")
	if file == "" {
		return u, nil
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read TSIG key: %w", err)
	}
	data = decodeText(data)
	name, algorithm, secret := keyName.FindSubmatch(data), keyAlgorithm.FindSubmatch(data), keySecret.FindSubmatch(data)
	if name == nil || algorithm == nil || secret == nil {
		return nil, fmt.Errorf("%s is not a TSIG key file; create one with tsig-keygen", file)
	}
	u.key, u.algorithm, u.secret = dns.Fqdn(string(name[1])), dns.Fqdn(strings.ToLower(string(algorithm[1]))), string(secret[1])
	return u, nil
}

// Set implements Records.
func (u rfc2136Provider) Set(ctx context.Context, name, value string) error {
	return u.change(ctx, name, value, (*dns.Msg).Insert)
}

// Remove implements Records.
func (u rfc2136Provider) Remove(ctx context.Context, name, value string) error {
	return u.change(ctx, name, value, (*dns.Msg).Remove)
}

func (u rfc2136Provider) change(ctx context.Context, name, value string, op func(*dns.Msg, []dns.RR)) error {
	zone, name, err := u.findZone(ctx, name)
	if err != nil {
		return fmt.Errorf("update DNS record %s: %w", name, err)
	}
	message := new(dns.Msg)
	message.SetUpdate(zone)
	op(message, []dns.RR{&dns.TXT{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: recordTTL}, Txt: []string{value}}})
	resp, err := u.exchange(ctx, message)
	if err == nil && resp.Rcode != dns.RcodeSuccess {
		err = fmt.Errorf("the server returned %s; check that its update-policy allows the key", dns.RcodeToString[resp.Rcode])
	}
	if err != nil {
		return fmt.Errorf("update DNS record %s at %s: %w", name, u.server, err)
	}
	return nil
}

// findZone returns the zone that holds a record and the record's name in that zone. It follows
// CNAMEs, which may delegate challenges to a dedicated zone.
func (u rfc2136Provider) findZone(ctx context.Context, name string) (zone, target string, err error) {
	name, err = followDelegation(name, func(name string) (*dns.Msg, error) { return u.exchange(ctx, question(name, dns.TypeCNAME)) })
	if err != nil {
		return "", name, err
	}
	for at, end := 0, false; !end; at, end = dns.NextLabel(name, at) {
		resp, err := u.exchange(ctx, question(name[at:], dns.TypeSOA))
		if err != nil {
			return "", name, err
		}
		for _, record := range resp.Answer {
			if record.Header().Rrtype == dns.TypeSOA && strings.EqualFold(record.Header().Name, name[at:]) { // not that of a CNAME's target
				return name[at:], name, nil
			}
		}
	}
	return "", name, fmt.Errorf("no zone found for the record on %s", u.server)
}

const (
	maxCNAMEDepth = 8
	wildcardProbe = "_probe." // a label that no zone has
)

// followDelegation returns the name at which a challenge's record belongs. It follows CNAMEs, except
// those of a wildcard, which the record will override. Only a wildcard also matches the names below
// (RFC 4592, section 3.3.1). With an error, it returns the last name that it reached.
func followDelegation(name string, queryCNAME func(name string) (*dns.Msg, error)) (string, error) {
	for range maxCNAMEDepth {
		resp, err := queryCNAME(name)
		if err != nil || cnameTarget(resp, name) == "" {
			return name, err
		}
		target, below := cnameTarget(resp, name), wildcardProbe+name
		if resp, err = queryCNAME(below); err != nil || strings.EqualFold(cnameTarget(resp, below), target) {
			return name, err
		}
		name = target
	}
	return name, nil
}

func question(name string, kind uint16) *dns.Msg {
	return new(dns.Msg).SetQuestion(name, kind)
}

func cnameTarget(resp *dns.Msg, name string) string {
	for _, record := range resp.Answer {
		if alias, ok := record.(*dns.CNAME); ok && strings.EqualFold(alias.Hdr.Name, name) {
			return alias.Target
		}
	}
	return ""
}

func (u rfc2136Provider) exchange(ctx context.Context, message *dns.Msg) (*dns.Msg, error) {
	client := &dns.Client{Net: "tcp", Timeout: 10 * time.Second}
	if u.key != "" && message.Opcode == dns.OpcodeUpdate {
		client.TsigSecret = map[string]string{u.key: u.secret}
		message.SetTsig(u.key, u.algorithm, 300, time.Now().Unix())
	}
	resp, _, err := client.ExchangeContext(ctx, message, u.server)
	return resp, err
}
