package certificates

import (
	"bytes"
	"cmp"
	"context"
	"errors"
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
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	commandTimeout          = 5 * time.Minute
	propagationTimeout      = 2 * time.Minute // for a record to reach all nameservers of its zone
	propagationPollInterval = 2 * time.Second
	recordTTL               = 60 // seconds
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
	words       []string
	propagation propagation
}

// Set implements Records.
func (c execProvider) Set(ctx context.Context, name, value string) error {
	if err := c.run(ctx, "present", name, value); err != nil {
		return err
	}
	return c.propagation.await(ctx, name, value)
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
	server      string // host:port of the primary nameserver
	key         string // TSIG key name
	algorithm   string
	secret      string // base64
	propagation propagation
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
	if err := u.change(ctx, name, value, (*dns.Msg).Insert); err != nil {
		return err
	}
	return u.propagation.await(ctx, name, value)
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
	for range maxCNAMEDepth {
		resp, err := u.exchange(ctx, question(name, dns.TypeCNAME))
		if err != nil {
			return "", name, err
		}
		alias := cnameTarget(resp, name)
		if alias == "" {
			break
		}
		name = alias
	}
	for at, end := 0, false; !end; at, end = dns.NextLabel(name, at) {
		resp, err := u.exchange(ctx, question(name[at:], dns.TypeSOA))
		if err != nil {
			return "", name, err
		}
		for _, record := range resp.Answer {
			if record.Header().Rrtype == dns.TypeSOA {
				return name[at:], name, nil
			}
		}
	}
	return "", name, fmt.Errorf("no zone found for the record on %s", u.server)
}

const maxCNAMEDepth = 8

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

// propagation waits for a record to reach all nameservers of its zone. The CA may query any of
// them, and a missing record fails the validation. The zero value uses the system resolver.
type propagation struct {
	resolver *net.Resolver
	port     string // nameserver port; defaults to 53
}

// await blocks until all nameservers have the record. Unreachable servers are skipped and left for
// the CA to check.
func (s propagation) await(ctx context.Context, name, value string) error {
	ctx, stop := context.WithTimeout(ctx, propagationTimeout)
	defer stop()
	servers := s.nameservers(ctx, name)
	for {
		pending := slices.DeleteFunc(slices.Clone(servers), func(server string) bool { return s.hasRecord(ctx, server, name, value) })
		if len(pending) == 0 {
			return nil
		}
		if sleep.For(ctx, propagationPollInterval) != nil {
			return fmt.Errorf("DNS server %s does not have the new value of record %s yet: %w", pending[0], name, errors.Join(ctx.Err()))
		}
	}
}

// nameservers returns the addresses of the authoritative servers for name's zone.
func (s propagation) nameservers(ctx context.Context, name string) (servers []string) {
	resolver, port := s.resolver, s.port
	if resolver == nil {
		resolver = net.DefaultResolver
	}
	port = cmp.Or(port, "53")
	for at, end := 0, false; !end; at, end = dns.NextLabel(name, at) {
		found, _ := resolver.LookupNS(ctx, name[at:]) // if there are none, try the parent domain
		for _, server := range found {
			addresses, _ := resolver.LookupHost(ctx, server.Host)
			for _, address := range addresses {
				servers = append(servers, net.JoinHostPort(address, port))
			}
		}
		if len(found) > 0 {
			break
		}
	}
	return servers
}

// hasRecord reports whether a DNS server has the record. It also returns true if the server is
// unreachable. The same goes for a record name that is a CNAME, because the target's zone is
// managed separately.
func (s propagation) hasRecord(ctx context.Context, server, name, value string) bool {
	client := &dns.Client{Timeout: 5 * time.Second}
	resp, _, err := client.ExchangeContext(ctx, question(name, dns.TypeTXT), server)
	if err != nil {
		return ctx.Err() == nil
	}
	return cnameTarget(resp, name) != "" || slices.ContainsFunc(resp.Answer, func(record dns.RR) bool {
		text, ok := record.(*dns.TXT)
		return ok && strings.Join(text.Txt, "") == value
	})
}
