package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/wneessen/go-mail"

	"github.com/gitswarm/gitswarm/swarm"
)

// mail sends a message as e-mail. Without a password, a server without TLS is good enough.
func (n *Notifier) mail(ctx context.Context, r swarm.Receiver, m message) (string, error) {
	where, err := url.Parse(r.URL)
	if err != nil {
		return "", fmt.Errorf("the address is no URL")
	}
	letter := mail.NewMsg()
	if err := letter.From(r.From); err != nil {
		return "", err
	}
	if err := letter.To(r.To...); err != nil {
		return "", err
	}
	_, domain, _ := strings.Cut(strings.TrimSuffix(r.From, ">"), "@")
	letter.SetMessageIDWithValue("gitswarm." + m.ID + "@" + domain)
	letter.SetDate()
	letter.SetGenHeader("Auto-Submitted", "auto-generated") // RFC 3834: no absence notes in reply
	letter.Subject("gitswarm: " + m.Title)
	letter.SetBodyString(mail.TypeTextPlain, m.Text+"\n")

	// Opportunistic STARTTLS does not verify the certificate (RFC 7435): a stock Postfix has a self-signed
	// one, and an attacker who could present another could as well suppress STARTTLS.
	opportunistic := where.Scheme == "smtp" && r.Password == ""
	options := []mail.Option{mail.WithTimeout(answerIn), mail.WithTLSConfig(&tls.Config{
		ServerName: where.Hostname(), RootCAs: n.Roots, MinVersion: tls.VersionTLS12, InsecureSkipVerify: opportunistic,
	})}
	if where.Scheme == "smtps" {
		options = append(options, mail.WithSSL(), mail.WithPort(port(where, 465)))
	} else {
		policy := mail.TLSOpportunistic
		if !opportunistic {
			policy = mail.TLSMandatory
		}
		options = append(options, mail.WithTLSPolicy(policy), mail.WithPort(port(where, 587)))
	}
	if r.Password != "" {
		options = append(options, mail.WithSMTPAuth(mail.SMTPAuthAutoDiscover), mail.WithPassword(r.Password),
			mail.WithUsername(cmp.Or(where.User.Username(), r.From)))
	}
	client, err := mail.NewClient(where.Hostname(), options...)
	if err != nil {
		return "", err
	}
	if err := client.DialAndSendWithContext(ctx, letter); err != nil && !letter.IsDelivered() { // it may fail to say goodbye
		return "", fmt.Errorf("send by %s: %w", where.Host, err)
	}
	return where.Host + " has taken the message", nil
}

func port(where *url.URL, usual int) int {
	if number, err := strconv.Atoi(where.Port()); err == nil {
		return number
	}
	return usual
}
