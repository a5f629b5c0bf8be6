package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// Shown returns the settings without the client secret.
func Shown(s swarm.LoginSettings) ProviderSettings {
	return ProviderSettings{OIDCIssuer: s.Issuer, OIDCClientID: s.Client, OIDCGroups: s.Groups, OIDCScopes: s.Scopes}
}

// ProviderChange is a partial update of the OIDC settings. Nil fields are left unchanged.
type ProviderChange struct {
	OIDCIssuer       *string `json:"oidcIssuer,omitempty" maxLength:"2048" doc:"HTTPS URL of the OpenID provider for logging in to the web UI; empty disables OIDC login"`
	OIDCClientID     *string `json:"oidcClientId,omitempty" maxLength:"1024" doc:"the cluster's client ID at the provider"`
	OIDCClientSecret *string `json:"oidcClientSecret,omitempty" maxLength:"4096" doc:"client secret; never returned"`
	OIDCGroups       *string `json:"oidcGroups,omitempty" maxLength:"255" doc:"claim that lists a user's groups; empty means groups"`
	OIDCScopes       *string `json:"oidcScopes,omitempty" maxLength:"1024" doc:"scopes requested in addition to openid, separated by spaces or commas; empty restores the defaults"`
}

// Changed returns the OIDC settings that result from a partial update, or nil if the update is
// empty. It validates the new settings with OIDC discovery. Errors explain how to correct the
// input.
func (f *Flow) Changed(ctx context.Context, current swarm.LoginSettings, change ProviderChange) (*swarm.LoginSettings, error) {
	if change == (ProviderChange{}) {
		return nil, nil
	}
	next := current
	for field, value := range map[*string]*string{
		&next.Issuer: change.OIDCIssuer, &next.Client: change.OIDCClientID, &next.Secret: change.OIDCClientSecret, &next.Groups: change.OIDCGroups,
		&next.Scopes: change.OIDCScopes,
	} {
		if value != nil {
			*field = strings.TrimSpace(*value)
		}
	}
	next.Scopes = strings.Join(strings.Fields(strings.ReplaceAll(next.Scopes, ",", " ")), " ")
	if strings.ContainsFunc(next.Scopes, func(c rune) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' }) { // RFC 6749, section 3.3
		return nil, fmt.Errorf("invalid scope list %q: omit the quotes, as in email,profile", next.Scopes)
	}
	if next.Issuer == "" {
		if next != (swarm.LoginSettings{}) && change.OIDCIssuer == nil {
			return nil, errors.New("no OpenID provider is configured yet: also pass --oidc-issuer")
		}
		return &swarm.LoginSettings{}, nil
	}
	next.Issuer = strings.TrimSuffix(next.Issuer, "/.well-known/openid-configuration")
	u, err := url.Parse(next.Issuer)
	switch {
	case err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return nil, fmt.Errorf("invalid OpenID provider %q: must be a URL starting with https://", next.Issuer)
	case next.Client == "":
		return nil, errors.New("a client ID is required: register an application with the provider and pass its --oidc-client-id")
	}
	provider, err := f.Checker.Look(ctx, next.Issuer)
	if err != nil {
		return nil, fmt.Errorf("discover OpenID provider %s: %w", next.Issuer, err)
	}
	next.Issuer = cmp.Or(provider.Issuer, next.Issuer)
	if next.Issuer != current.Issuer && change.OIDCClientSecret == nil {
		next.Secret = "" // the secret belongs to the previous provider
	}
	return &next, nil
}

// ProviderSettings describes the identity provider in the control API.
type ProviderSettings = control.ProviderSettings
