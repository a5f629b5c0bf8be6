package certificates

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/mholt/acmez/v3/acme"

	"github.com/gitswarm/gitswarm/swarm"
)

const setBinding = "`gitswarm cluster set --acme-eab-key-id ID --acme-eab-hmac-key FILE`"

// ChangeBinding returns the settings with another external account binding (EAB). If both arguments
// are nil, the binding is unchanged. An empty key ID removes it. Errors never include the HMAC key.
func ChangeBinding(s swarm.CertificateSettings, keyID, hmacKey *string) (swarm.CertificateSettings, error) {
	if keyID == nil && hmacKey == nil {
		return s, nil
	}
	if keyID != nil {
		s.EABKeyID = strings.TrimSpace(*keyID)
	}
	s.EABHMACKey = ""
	if hmacKey != nil { // CAs show the key in either base64 alphabet, with or without padding
		text := strings.Join(strings.Fields(strings.TrimPrefix(*hmacKey, "\ufeff")), "")
		s.EABHMACKey = strings.NewReplacer("+", "-", "/", "_").Replace(strings.TrimRight(text, "="))
	}
	_, err := base64.RawURLEncoding.DecodeString(s.EABHMACKey)
	switch {
	case (s.EABKeyID == "") != (s.EABHMACKey == ""):
		return s, errors.New("an external account binding needs both a key ID and an HMAC key: run " + setBinding)
	case strings.ContainsFunc(s.EABKeyID, func(c rune) bool { return c < ' ' || c > '~' }):
		return s, errors.New("invalid EAB key ID: must be printable ASCII")
	case err != nil:
		return s, errors.New("invalid EAB HMAC key: must be base64url text, as the CA shows it")
	case s.EABKeyID != "" && (s.Directory == "" || s.Directory == Off || s.Directory == letsEncrypt):
		return s, errors.New("an external account binding needs the directory of the CA that issued it: add --acme-url URL")
	}
	return s, nil
}

// register returns the account of req's key, and creates it if the CA has none.
func register(ctx context.Context, client *acme.Client, req acme.Account, binding acme.EAB) (acme.Account, error) {
	directory, err := client.GetDirectory(ctx)
	if err != nil {
		return req, err
	}
	if binding.KeyID != "" {
		// Some CAs accept a binding only once, and the response to that request may have been lost.
		if account, err := client.GetAccount(ctx, acme.Account{PrivateKey: req.PrivateKey}); err == nil {
			return account, nil
		}
		if err := req.SetExternalAccountBinding(ctx, client, binding); err != nil {
			return req, err
		}
	}
	account, err := client.NewAccount(ctx, req)
	problem, isProblem := errors.AsType[acme.Problem](err)
	if !isProblem || problem.Status >= http.StatusInternalServerError {
		return account, err
	}
	switch problem.Type {
	case acme.ProblemTypeExternalAccountRequired, acme.ProblemTypeUnauthorized, acme.ProblemTypeMalformed:
		if binding.KeyID != "" {
			return account, bindingError(fmt.Sprintf("the CA rejected the external account binding, which may be mistyped, "+
				"expired or already used: run %s, then `gitswarm cert retry` (%s)", setBinding, problem.Detail))
		}
		if problem.Type == acme.ProblemTypeExternalAccountRequired || directory.Meta != nil && directory.Meta.ExternalAccountRequired {
			return account, bindingError("the CA requires an external account binding: get EAB credentials from the CA and run " +
				setBinding + ", then `gitswarm cert retry`")
		}
	}
	return account, err
}

// A bindingError tells the user why the CA registered no account, and what to do.
type bindingError string

// Error implements error.
func (e bindingError) Error() string { return string(e) }
