package page

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// cookieName is the session cookie. The __Host- prefix makes browsers accept it only from this
	// host and only over TLS.
	cookieName = "__Host-gitswarm"
	// sessionTTL is the lifetime of a session, unless its token expires first.
	sessionTTL = swarm.SessionAge
	// csrfHeader must be set on every state-changing request from the UI. Cross-site forms and
	// links cannot set it.
	csrfHeader   = "Gitswarm-Page"
	maxLoginSize = 4 << 10
)

// ForUsers returns a handler that serves the UI's assets without authentication and passes all
// other requests to the API handler. Clients authenticate with a bearer token, with a session
// cookie, or through the authenticating proxy. The OIDC provider may be nil.
//
// The session cookie is HttpOnly. It holds an encrypted session, which every manager accepts, and never a token.
func ForUsers(api http.Handler, proxy Proxy, provider LoginProvider, onFailure NoteRefusal) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case serveAsset(w, r), serveOIDC(w, r, provider, onFailure):
		case r.URL.Path == "/login" && r.Method == http.MethodPost:
			login(w, r, api)
		case r.URL.Path == "/logout" && r.Method == http.MethodPost:
			serveSameOrigin(w, r, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { logout(w, r, api) }))
		case proxy.User(r) != "":
			serveSameOrigin(w, r, api)
		default:
			serveWithSession(w, r, api, provider)
		}
	})
}

func sessionCookie(token string, seconds int) *http.Cookie {
	return &http.Cookie{
		Name: cookieName, Value: token, Path: "/", MaxAge: seconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	}
}

// serveWithSession converts the session cookie to a bearer token and passes the request to the API
// handler.
func serveWithSession(w http.ResponseWriter, r *http.Request, api http.Handler, provider LoginProvider) {
	cookie, err := r.Cookie(cookieName)
	if err != nil || r.Header.Get("Authorization") != "" {
		api.ServeHTTP(w, r)
		return
	}
	// Renew the session only on the live stream, which the UI reopens regularly. If other responses
	// also renewed it, one of them could arrive after a logout and restore the cookie.
	if provider != nil && r.URL.Path == "/v1/live" {
		if next := provider.Renew(cookie.Value, time.Now()); next != "" {
			http.SetCookie(w, sessionCookie(next, int(sessionTTL/time.Second)))
		}
	}
	r = r.Clone(r.Context())
	r.Header.Del("Cookie")
	r.Header.Set("Authorization", "Bearer "+cookie.Value)
	serveSameOrigin(w, r, api)
}

// serveSameOrigin passes same-origin requests to the API handler and rejects all others. This
// prevents cross-site request forgery (CSRF), which is possible because browsers also attach
// credentials to cross-site requests.
func serveSameOrigin(w http.ResponseWriter, r *http.Request, api http.Handler) {
	if err := checkSameOrigin(r); err != nil {
		writeProblem(w, http.StatusForbidden, err.Error(), "perform this action from the web UI")
		return
	}
	setSecurityHeaders(w.Header())
	api.ServeHTTP(w, r)
}

// checkSameOrigin returns an error if the request did not come from this server's own web UI.
func checkSameOrigin(r *http.Request) error {
	if from := r.Header.Get("Sec-Fetch-Site"); from != "" && from != "same-origin" && from != "none" {
		return fmt.Errorf("cross-origin request rejected (%s)", strings.Map(printable, from))
	}
	if r.Method == http.MethodGet && r.Header.Get("Upgrade") != "" {
		return checkWebSocketOrigin(r)
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return nil
	}
	if err := http.NewCrossOriginProtection().Check(r); err != nil {
		return fmt.Errorf("cross-origin request rejected: %w", err)
	}
	if r.Header.Get(csrfHeader) == "" {
		return fmt.Errorf("missing %s header", csrfHeader)
	}
	return nil
}

// checkWebSocketOrigin prevents cross-site WebSocket hijacking. A handshake is a GET request that any
// page can send with the user's cookies. It cannot carry csrfHeader, and may lack Sec-Fetch-Site, but
// browsers always send Origin (RFC 6455, section 4.1).
func checkWebSocketOrigin(r *http.Request) error {
	origin := r.Header.Get("Origin")
	if strings.EqualFold(origin, "https://"+r.Host) || r.TLS == nil && strings.EqualFold(origin, "http://"+r.Host) {
		return nil
	}
	return fmt.Errorf("cross-origin WebSocket rejected (%s)", strings.Map(printable, origin))
}

func printable(char rune) rune {
	if char < ' ' || char > '~' {
		return -1
	}
	return char
}

// login sets the session cookie if the API accepts the submitted token. The API validates the token
// and throttles clients that send invalid ones.
func login(w http.ResponseWriter, r *http.Request, api http.Handler) {
	setSecurityHeaders(w.Header())
	if err := checkSameOrigin(r); err != nil {
		writeProblem(w, http.StatusForbidden, err.Error(), "log in from the web UI")
		return
	}
	var body struct {
		Token string `json:"token"`
	}
	if err := json.NewDecoder(io.LimitReader(r.Body, maxLoginSize)).Decode(&body); err != nil || strings.ContainsAny(body.Token, " \t\r\n;,\"\\") {
		writeProblem(w, http.StatusUnprocessableEntity, "invalid token format", "copy the entire token printed by `gitswarm user add`")
		return
	}
	reply := post(api, r, "/v1/sessions", body.Token, nil)
	var started struct{ Session string }
	if reply.Code != http.StatusOK || json.Unmarshal(reply.Body.Bytes(), &started) != nil {
		reply.copyTo(w)
		return
	}
	http.SetCookie(w, sessionCookie(started.Session, int(sessionTTL/time.Second)))
	w.WriteHeader(http.StatusNoContent)
}

// logout ends the session in the cluster, so that no copy of the cookie works. The browser forgets it in any case.
func logout(w http.ResponseWriter, r *http.Request, api http.Handler) {
	http.SetCookie(w, sessionCookie("", -1))
	if cookie, err := r.Cookie(cookieName); err == nil {
		body, _ := json.Marshal(map[string]string{"session": cookie.Value}) // strings always encode
		if reply := post(api, r, "/v1/sessions/end", cookie.Value, body); reply.Code >= http.StatusInternalServerError {
			reply.copyTo(w)
			return
		}
	}
	w.WriteHeader(http.StatusNoContent)
}

// post calls the API for the client of r.
func post(api http.Handler, r *http.Request, path, bearer string, body []byte) *reply {
	req := r.Clone(r.Context())
	req.Body, req.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	req.URL.Path, req.URL.RawPath, req.URL.RawQuery = path, "", ""
	req.Header = http.Header{"Authorization": {"Bearer " + bearer}, "Content-Type": {"application/json"}}
	response := &reply{header: http.Header{}, Code: http.StatusOK}
	api.ServeHTTP(response, req)
	return response
}

// A reply is a response of the API that has not been sent to the client.
type reply struct {
	header http.Header
	Code   int
	Body   bytes.Buffer
}

func (r *reply) Header() http.Header            { return r.header }
func (r *reply) WriteHeader(status int)         { r.Code = status }
func (r *reply) Write(data []byte) (int, error) { return r.Body.Write(data) }

func (r *reply) copyTo(w http.ResponseWriter) {
	maps.Copy(w.Header(), r.header)
	w.WriteHeader(r.Code)
	_, _ = r.Body.WriteTo(w) // fails only if the client disconnected
}

// writeProblem writes an error response in the API's problem+json format.
func writeProblem(w http.ResponseWriter, status int, detail, remedy string) {
	setSecurityHeaders(w.Header())
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{ // fails only if the client disconnected
		"title": http.StatusText(status), "status": status, "detail": detail, "remedy": remedy,
	})
}
