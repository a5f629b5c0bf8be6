// Package fakegithub serves the two endpoints by which a GitHub App gets an installation token, and
// checks requests by the rules in GitHub's documentation. It serves no repository.
package fakegithub

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// App is a GitHub App that is installed on one repository.
type App struct {
	Credential swarm.Credential
	Token      string // the token that is issued next

	// Redirects has the Location for each former name of the repository, whose ID is 42.
	Redirects map[string]string

	repository string
	key        *rsa.PrivateKey
}

// NewApp creates an app with a new key.
func NewApp(t testing.TB, repository, token string) *App {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	encoded := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	return &App{Credential: swarm.Credential{GitHubAppID: "Iv23abc", GitHubAppKey: encoded}, Token: token, repository: repository, key: key}
}

// RoundTrip serves a request without a network.
func (a *App) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	a.ServeHTTP(w, r)
	return w.Result(), nil
}

func (a *App) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	root, route := "/api/v3", r.Method+" "+r.URL.Path
	if r.Host == "api.github.com" {
		root = ""
	}
	var scope struct {
		Repositories []string
		IDs          []int `json:"repository_ids"`
	}
	location := a.Redirects[strings.TrimSuffix(strings.TrimPrefix(route, "GET "+root+"/repos/"), "/installation")]
	switch {
	case !a.verify(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")):
		http.Error(w, `{"message": "Bad credentials"}`, http.StatusUnauthorized)
	case location != "":
		http.Redirect(w, r, location, http.StatusMovedPermanently)
	case route == "GET "+root+"/repos/"+a.repository+"/installation", route == "GET "+root+"/repositories/42/installation":
		fmt.Fprint(w, `{"id": 77}`)
	case route == "POST "+root+"/app/installations/77/access_tokens" && json.NewDecoder(r.Body).Decode(&scope) == nil &&
		(slices.Equal(scope.Repositories, []string{path.Base(a.repository)}) || scope.Repositories == nil && slices.Equal(scope.IDs, []int{42})):
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"token": %q, "expires_at": %q}`, a.Token, time.Now().Add(time.Hour).Format(time.RFC3339))
	default:
		http.Error(w, `{"message": "Not Found"}`, http.StatusNotFound)
	}
}

func (a *App) verify(jwt string) bool {
	parts := strings.Split(jwt, ".")
	if len(parts) != 3 {
		return false
	}
	decode := func(i int) []byte {
		data, _ := base64.RawURLEncoding.DecodeString(parts[i]) // fails the checks below
		return data
	}
	var token struct {
		Alg, Iss string
		Iat, Exp int64
	}
	digest, now := sha256.Sum256([]byte(parts[0]+"."+parts[1])), time.Now().Unix()
	return json.Unmarshal(decode(0), &token) == nil && json.Unmarshal(decode(1), &token) == nil &&
		token.Alg == "RS256" && token.Iss == a.Credential.GitHubAppID && token.Iat <= now && now < token.Exp && token.Exp <= now+600 &&
		rsa.VerifyPKCS1v15(&a.key.PublicKey, crypto.SHA256, digest[:], decode(2)) == nil
}
