package login

import (
	"errors"
	"net/url"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api/idtoken"
	"github.com/gitswarm/gitswarm/swarm"
)

// Why somebody is not let in. The texts are constants, so that they can be counted.
var (
	errNone     = errors.New("the cluster knows no OpenID provider at which people log in")
	errFlow     = errors.New("this login was not begun in this browser, or more than 10 minutes ago")
	errBusy     = errors.New("too many people log in at once")
	errAway     = errors.New("the OpenID provider does not answer")
	errDeclined = errors.New("the OpenID provider did not log you in")
	errClient   = errors.New("the OpenID provider does not know the cluster, or not by this secret")
	errBack     = errors.New("the OpenID provider does not know the address of this page")
	errScope    = errors.New("the OpenID provider does not allow a scope that the cluster requests")
	errRefused  = errors.New("the OpenID provider refused the login")
	errClock    = errors.New("the clocks of this manager and of the OpenID provider differ")
	errAnswer   = errors.New("the login is not signed for this cluster by a key of the OpenID provider")
	errNonce    = errors.New("the OpenID provider answered to another login")
	errRule     = errors.New("you are known, but no rule of the cluster lets you in")
	errEnded    = errors.New("the login has ended")
)

func refuse(cause error, detail, remedy string) error {
	return &idtoken.Error{Cause: cause, Detail: detail, Remedy: remedy}
}

func hostOf(settings swarm.LoginSettings) string {
	where, err := url.Parse(settings.Issuer)
	if err != nil {
		return settings.Issuer
	}
	return where.Host
}

// refusal says what to do about an error that a provider answers with (RFC 6749, sections
// 4.1.2.1 and 5.2). Several say invalid_grant or invalid_request of a redirect address.
func refusal(settings swarm.LoginSettings, back, code, description string) error {
	at := hostOf(settings)
	switch {
	case code == "invalid_scope":
		return refuse(errScope, at, "an admin assigns it to the client there, or requests others: gitswarm cluster set --oidc-scopes email,profile")
	case strings.Contains(strings.ToLower(code+description), "redirect"):
		return refuse(errBack, at, "an admin registers "+back+" there as redirect address")
	case code == "access_denied" || code == "login_required" || code == "consent_required" || code == "interaction_required":
		return refuse(errDeclined, at, "log in again, and allow what is asked there")
	case code == "invalid_client" || code == "unauthorized_client":
		return refuse(errClient, at, "an admin gives what is registered there: gitswarm cluster set --oidc-client-id ID --oidc-client-secret FILE")
	}
	said := strings.TrimSpace(code + " " + description)
	if said == "" {
		said = "no reason given"
	}
	return refuse(errRefused, at+" ("+clean(said)+")", "log in again; if it stays so, the provider's log says more")
}

func (f *Flow) away(settings swarm.LoginSettings) error {
	return refuse(errAway, hostOf(settings), "try again soon, or log in with a token; the log of the manager's daemon says what is wrong")
}

// unreadable says why an ID token is not believed.
func (f *Flow) unreadable(settings swarm.LoginSettings, err error) error {
	switch {
	case errors.Is(err, idtoken.ErrExpired), errors.Is(err, idtoken.ErrNotYet):
		return refuse(errClock, hostOf(settings), "an admin compares them with timedatectl; then log in again")
	case errors.Is(err, idtoken.ErrUnanswered):
		return f.away(settings)
	}
	return refuse(errAnswer, hostOf(settings), "log in again in 10 seconds: by then a new key is known")
}

const longest = 255

// clean leaves of a text what can stand in an event or a sentence.
func clean(text string) string {
	text = strings.Map(func(char rune) rune {
		if char < ' ' || char == 0x7f || char == '\uFFFD' {
			return -1
		}
		return char
	}, text)
	return strings.ToValidUTF8(text[:min(len(text), longest)], "")
}
