package githubapp

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

var validID = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// Validate checks the GitHub App of a credential, if it has one, without contacting GitHub.
func Validate(c swarm.Credential) error {
	switch {
	case c.GitHubAppID == "" && len(c.GitHubAppKey) == 0:
		return nil
	case c.GitHubAppID == "" || len(c.GitHubAppKey) == 0:
		return errors.New("a GitHub App needs both --github-app-id and --github-app-key")
	case c.Password != "" && len(c.SSHKey) == 0: // with an SSH key, the password is its passphrase
		return errors.New("pass either a token or a GitHub App, not both")
	case !validID.MatchString(c.GitHubAppID):
		return errors.New("invalid GitHub App ID; use the App ID or the Client ID from the app's settings page")
	}
	_, err := parseKey(c.GitHubAppKey)
	return err
}

// parseKey reads PKCS #1, which GitHub generates, and PKCS #8, to which key stores convert it.
func parseKey(data []byte) (*rsa.PrivateKey, error) {
	if block, _ := pem.Decode(bytes.TrimPrefix(data, []byte("\ufeff"))); block != nil {
		if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
			return key, nil
		}
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes) // nil on error
		if key, ok := parsed.(*rsa.PrivateKey); ok {
			return key, nil
		}
	}
	return nil, errors.New("the GitHub App's key is not an RSA private key; use the .pem file from the app's settings page")
}

// sign returns a JSON Web Token (RFC 7519) for the app. GitHub rejects a token that was issued in
// the future or expires in more than ten minutes, so both times leave room for clock skew.
func sign(id string, keyPEM []byte, now time.Time) (string, error) {
	key, err := parseKey(keyPEM)
	if err != nil {
		return "", err
	}
	claims, err := json.Marshal(map[string]any{"iss": id, "iat": now.Add(-time.Minute).Unix(), "exp": now.Add(5 * time.Minute).Unix()})
	if err != nil {
		return "", err
	}
	encode := base64.RawURLEncoding.EncodeToString
	payload := encode([]byte(`{"alg":"RS256","typ":"JWT"}`)) + "." + encode(claims)
	digest := sha256.Sum256([]byte(payload))
	signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest[:])
	if err != nil {
		return "", fmt.Errorf("sign with the GitHub App's key: %w", err)
	}
	return payload + "." + encode(signature), nil
}
