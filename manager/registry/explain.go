package registry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"unicode"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/gitswarm/gitswarm/internal/pulllimit"
	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/swarm"
)

// explain sorts an error by who can mend it, and says how.
func explain(ref name.Reference, err error) error {
	host := swarm.RegistryHost(ref.Context().RegistryStr())
	var (
		status  *transport.Error
		network net.Error
		dns     *net.DNSError
		busy    *retryafter.BusyError
	)
	if text := untrusted(err, host); text != "" {
		return fmt.Errorf("%w: its certificate %s", ErrUntrusted, text)
	}
	switch {
	case errors.As(err, &busy):
		return fmt.Errorf("%w: %w: the request will be retried; %s", ErrUnreachable, busy, pulllimit.Advice(host))
	case speaksPlainly(err):
		return fmt.Errorf("%w: %s does not use TLS: if that is intended, run `gitswarm registry set %s --plain-http`", ErrUnreachable, host, host)
	case errors.Is(err, errForeign):
		if request, ok := errors.AsType[*url.Error](err); ok {
			return request.Err // the URL may hold an alias or a signature
		}
		return err
	case errors.Is(err, ErrNotFound), errors.Is(err, errTooLarge):
		return err
	case errors.As(err, &status):
		return explainStatus(host, ref, status)
	case errors.As(err, &dns):
		return fmt.Errorf("%w: host %s not found: check the image name and this node's DNS configuration", ErrUnreachable, dns.Name)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w: connection to %s refused: check that the registry is running", ErrUnreachable, host)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w: %s did not respond in time: check the registry and the network path to it", ErrUnreachable, host)
	case errors.As(err, &network):
		return fmt.Errorf("%w: %s: %s", ErrUnreachable, host, plain(err.Error()))
	}
	return errors.New(plain(err.Error()))
}

func explainStatus(host string, ref name.Reference, status *transport.Error) error {
	switch code := status.StatusCode; {
	case code == http.StatusNotFound:
		return fmt.Errorf("%w: %s has no %s: push it, or correct the name", ErrNotFound, host, ref.Identifier())
	case code == http.StatusUnauthorized || code == http.StatusForbidden:
		if strings.Contains(host, ".dkr.ecr") || strings.Contains(host, ".dkr-ecr") {
			return fmt.Errorf("%w (%d): ECR passwords expire after 12 hours: configure the credential helper ecr-login "+
				"in registry_config on every node, and check its IAM permissions and the image name", ErrUnauthorized, code)
		}
		return fmt.Errorf("%w (%d): run `gitswarm registry login %s -u USER`, or correct the image name", ErrUnauthorized, code, host)
	case code == http.StatusTooManyRequests:
		return fmt.Errorf("%w: rate limited by %s: will retry later; %s", ErrUnreachable, host, pulllimit.Advice(host))
	case code >= 500:
		return fmt.Errorf("%w: %s returned status %d: will retry later", ErrUnreachable, host, code)
	default:
		return fmt.Errorf("%s returned status %d: %s", host, code, plain(status.Error()))
	}
}

// untrusted says what is wrong with a registry's certificate, and what to do;
// it is empty for other errors.
func untrusted(err error, host string) string {
	var (
		authority x509.UnknownAuthorityError
		name      x509.HostnameError
		invalid   x509.CertificateInvalidError
	)
	switch {
	case errors.As(err, &authority):
		return "is signed by an unknown CA: to trust the CA, run `gitswarm registry set " + host + " --ca-file FILE`"
	case errors.As(err, &name):
		return "does not match the host name: " + plain(name.Error())
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "has expired, or a clock is wrong: " + plain(invalid.Error())
	case errors.As(err, &invalid):
		return "is not valid: " + plain(invalid.Error())
	}
	return ""
}

// speaksPlainly reports that a server answered in HTTP where TLS was asked for.
func speaksPlainly(err error) bool {
	var record tls.RecordHeaderError
	return errors.As(err, &record) || strings.Contains(err.Error(), "server gave HTTP response to HTTPS client")
}

// missing reports an answer that no other way of asking would better.
func missing(err error) bool {
	var status *transport.Error
	if errors.As(err, &status) {
		return status.StatusCode == http.StatusNotFound || status.StatusCode == http.StatusUnauthorized || status.StatusCode == http.StatusForbidden
	}
	return errors.Is(err, errForeign) || errors.Is(err, syscall.ECONNREFUSED) || untrusted(err, "") != ""
}

// plain makes text from outside short and fit for a terminal.
func plain(text string) string {
	text = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, strings.ReplaceAll(text, aliasSuffix, ""))
	if len(text) > 300 {
		text = strings.ToValidUTF8(text[:300], "") + "…"
	}
	return text
}
