// Package login lets people in who log in at the OpenID provider that the cluster's settings
// name: the authorization code flow with PKCE, and the sessions that it begins.
//
// It keeps nothing: what a browser has to show again is in its cookies, encrypted with a key
// that all managers know, so that any of them goes on. It does not say what a role may do.
package login

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/gitswarm/gitswarm/manager/api/idtoken"
	"github.com/gitswarm/gitswarm/swarm"
)

// Config is whom a Flow asks.
type Config struct {
	Cluster func() swarm.Cluster     // required
	Tokens  func() []swarm.UserToken // required
	Checker *idtoken.Checker         // required
	Client  http.RoundTripper        // optional: to the provider
	Log     *slog.Logger             // required
}

// Flow is the way of people to the provider and back.
type Flow struct {
	Config
	asking chan struct{} // anybody may begin: so many ask the provider at a time
}

const (
	flowTime  = 10 * time.Minute // from the click to the way back
	answerIn  = 10 * time.Second
	mostAsked = 16
)

// New returns a flow.
func New(config Config) *Flow { return &Flow{Config: config, asking: make(chan struct{}, mostAsked)} }

// begun is what a browser keeps while its user is at the provider.
type begun struct {
	State    string `json:"s"`
	Nonce    string `json:"n"`
	Verifier string `json:"v"`
	Back     string `json:"b"`
	At       int64  `json:"t"`
}

// At names the provider for people; it is empty while there is none.
func (f *Flow) At() string {
	where, err := url.Parse(f.Cluster().Settings.Login.Issuer)
	if err != nil {
		return ""
	}
	return where.Host
}

// Begin returns where a browser goes to log in, and what it keeps until it comes back to the
// address back. Errors are an *idtoken.Error.
func (f *Flow) Begin(ctx context.Context, back string) (to, kept string, err error) {
	cluster := f.Cluster()
	if cluster.Settings.Login.Issuer == "" {
		return "", "", refuse(errNone, "", "log in with a token, or an admin sets one: gitswarm cluster set --oidc-issuer URL --oidc-client-id ID")
	}
	leave, err := f.enter()
	if err != nil {
		return "", "", err
	}
	defer leave()

	client, _, err := f.client(ctx, cluster.Settings.Login, back)
	if err != nil {
		return "", "", err
	}
	flow := begun{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Back: back, At: time.Now().Unix()}
	if kept, err = seal(cluster, forFlow, flow); err != nil {
		return "", "", err
	}
	return client.AuthCodeURL(flow.State, oauth2.S256ChallengeOption(flow.Verifier), oauth2.SetAuthURLParam("nonce", flow.Nonce)), kept, nil
}

// Finish returns the session of whom the provider has sent back with an answer. Errors are an
// *idtoken.Error. Only those of people whom the provider knows are logged: anybody may make up
// an answer.
func (f *Flow) Finish(ctx context.Context, kept string, answer url.Values) (session string, err error) {
	cluster := f.Cluster()
	var flow begun
	if unseal(cluster, forFlow, kept, &flow) != nil || time.Since(time.Unix(flow.At, 0)).Abs() > flowTime ||
		subtle.ConstantTimeCompare([]byte(flow.State), []byte(answer.Get("state"))) != 1 {
		return "", refuse(errFlow, "", "log in again")
	}
	person, err := f.ask(ctx, cluster.Settings.Login, flow, answer)
	if err == nil {
		session, err = f.admit(cluster, person)
	}
	if err != nil {
		if person.Subject != "" {
			f.Log.Warn("login refused", "name", person.name(), "err", err)
		}
		return "", err
	}
	f.Log.Info("somebody logged in", "name", person.name())
	return session, nil
}

// enter takes a place among those who ask the provider, until leave is called.
func (f *Flow) enter() (leave func(), err error) {
	select {
	case f.asking <- struct{}{}:
		return func() { <-f.asking }, nil
	default:
		return nil, refuse(errBusy, "", "log in again in some seconds")
	}
}

// ask exchanges the provider's answer for what it says of the person.
func (f *Flow) ask(ctx context.Context, settings swarm.LoginSettings, flow begun, answer url.Values) (person, error) {
	if said := answer.Get("error"); said != "" || answer.Get("code") == "" {
		return person{}, refusal(settings, flow.Back, said, answer.Get("error_description"))
	}
	if from := answer.Get("iss"); from != "" && from != settings.Issuer { // RFC 9207
		return person{}, refuse(errFlow, "", "log in again")
	}
	leave, err := f.enter()
	if err != nil {
		return person{}, err
	}
	defer leave()

	ctx, cancel := context.WithTimeout(ctx, 2*answerIn)
	defer cancel()

	client, provider, err := f.client(ctx, settings, flow.Back)
	if err != nil {
		return person{}, err
	}
	ctx = context.WithValue(ctx, oauth2.HTTPClient, f.http())
	tokens, err := client.Exchange(ctx, answer.Get("code"), oauth2.VerifierOption(flow.Verifier))
	var refused *oauth2.RetrieveError
	switch {
	case errors.As(err, &refused) && refused.Response.StatusCode < http.StatusInternalServerError:
		return person{}, refusal(settings, flow.Back, refused.ErrorCode, refused.ErrorDescription)
	case err != nil:
		f.Log.Warn("provider of logins did not answer", "url", provider.Token, "err", err)
		return person{}, f.away(settings)
	}
	said := claims{}
	text, _ := tokens.Extra("id_token").(string)
	if err := f.Checker.Check(ctx, settings.Issuer, settings.Client, text, &said); err != nil {
		return person{}, f.unreadable(settings, err)
	}
	if subtle.ConstantTimeCompare([]byte(said.text("nonce")), []byte(flow.Nonce)) != 1 {
		return person{}, refuse(errNonce, hostOf(settings), "log in again")
	}
	return newPerson(f.complete(ctx, provider, settings, tokens.AccessToken, said), settings), nil
}

// client is the cluster as the provider knows it.
func (f *Flow) client(ctx context.Context, settings swarm.LoginSettings, back string) (*oauth2.Config, idtoken.Provider, error) {
	provider, err := f.Checker.Provider(ctx, settings.Issuer)
	if err != nil {
		if ctx.Err() == nil && !errors.Is(err, idtoken.ErrEarly) { // that is said once
			f.Log.Warn("provider of logins did not answer", "url", settings.Issuer, "err", err)
		}
		return nil, provider, f.away(settings)
	}
	style := oauth2.AuthStyleInHeader // unless the provider says otherwise: OpenID Connect Discovery, section 3
	if known := provider.AuthMethods; settings.Secret == "" || len(known) > 0 && !slices.Contains(known, "client_secret_basic") {
		style = oauth2.AuthStyleInParams
	}
	return &oauth2.Config{
		ClientID: settings.Client, ClientSecret: settings.Secret, RedirectURL: back, Scopes: scopesFor(settings, provider),
		Endpoint: oauth2.Endpoint{AuthURL: provider.Authorize, TokenURL: provider.Token, AuthStyle: style},
	}, provider, nil
}

// scopesFor returns the configured scopes, or else the usual ones that the provider lists.
// Keycloak lists those of the whole realm and rejects any that is not assigned to the client.
func scopesFor(settings swarm.LoginSettings, provider idtoken.Provider) []string {
	if settings.Scopes != "" {
		configured := slices.DeleteFunc(strings.Fields(settings.Scopes), func(scope string) bool { return scope == "openid" })
		return append([]string{"openid"}, configured...)
	}
	scopes := []string{"openid", "email", "profile", "groups"}
	if len(provider.Scopes) == 0 {
		return scopes[:3] // those that every provider knows
	}
	return slices.DeleteFunc(scopes, func(scope string) bool { return scope != "openid" && !slices.Contains(provider.Scopes, scope) })
}

// http asks the provider, and goes nowhere else: a secret is sent.
func (f *Flow) http() *http.Client {
	return &http.Client{Transport: f.Client, Timeout: answerIn, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}
