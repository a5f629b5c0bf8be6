package page

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	// cookieName begins with what makes browsers refuse it from anywhere but this host
	// and over anything but TLS.
	cookieName = "__Host-gitswarm"
	// sessionTime is how long a login lasts, if its token does.
	sessionTime = 12 * time.Hour
	// pageHeader is on each request by which the page changes something. Forms and
	// links of other sites cannot set it.
	pageHeader   = "Gitswarm-Page"
	maxLoginSize = 4 << 10
)

// ForUsers serves the page to everybody, and the API to those who have logged in as to
// those who send a token themselves. A session is the user's token in a cookie that no
// script can read, so that it works at every manager and ends when the token does; or it is
// one that began elsewhere, which may be nil. Whoever has logged in at the proxy needs none.
func ForUsers(api http.Handler, proxy Proxy, elsewhere Elsewhere, refused NoteRefusal) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case serveAsset(w, r), serveElsewhere(w, r, elsewhere, refused):
		case r.URL.Path == "/login" && r.Method == http.MethodPost:
			login(w, r, api)
		case r.URL.Path == "/logout" && r.Method == http.MethodPost:
			ownPageAlone(w, r, http.HandlerFunc(logout))
		case proxy.User(r) != "":
			ownPageAlone(w, r, api)
		default:
			withToken(w, r, api, elsewhere)
		}
	})
}

func session(token string, seconds int) *http.Cookie {
	return &http.Cookie{
		Name: cookieName, Value: token, Path: "/", MaxAge: seconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	}
}

// withToken passes a request on with the token of its session.
func withToken(w http.ResponseWriter, r *http.Request, api http.Handler, elsewhere Elsewhere) {
	kept, err := r.Cookie(cookieName)
	if err != nil || r.Header.Get("Authorization") != "" {
		api.ServeHTTP(w, r)
		return
	}
	// The page opens this stream anew again and again. An answer to another request may come
	// after that to a logout, and must not undo it.
	if elsewhere != nil && r.URL.Path == "/v1/live" {
		if next := elsewhere.Renew(kept.Value, time.Now()); next != "" {
			http.SetCookie(w, session(next, int(sessionTime/time.Second)))
		}
	}
	r = r.Clone(r.Context())
	r.Header.Del("Cookie")
	r.Header.Set("Authorization", "Bearer "+kept.Value)
	ownPageAlone(w, r, api)
}

// ownPageAlone passes on what the page asks for, and refuses what pages of other sites do:
// a browser says who its user is for them, too.
func ownPageAlone(w http.ResponseWriter, r *http.Request, api http.Handler) {
	if err := ownPage(r); err != nil {
		refuse(w, http.StatusForbidden, err.Error(), "open the page itself, and do it there")
		return
	}
	protect(w.Header())
	api.ServeHTTP(w, r)
}

// ownPage reports why a request was not made by the page that this server sent.
func ownPage(r *http.Request) error {
	if from := r.Header.Get("Sec-Fetch-Site"); from != "" && from != "same-origin" && from != "none" {
		return fmt.Errorf("the request comes from another site's page (%s)", strings.Map(printable, from))
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return nil
	}
	if err := http.NewCrossOriginProtection().Check(r); err != nil {
		return fmt.Errorf("the request comes from another site's page: %w", err)
	}
	if r.Header.Get(pageHeader) == "" {
		return fmt.Errorf("the request has no header %s", pageHeader)
	}
	return nil
}

func printable(char rune) rune {
	if char < ' ' || char > '~' {
		return -1
	}
	return char
}

// login keeps a token that the API takes. The API itself judges it, and slows down
// whoever sends wrong ones.
func login(w http.ResponseWriter, r *http.Request, api http.Handler) {
	protect(w.Header())
	if err := ownPage(r); err != nil {
		refuse(w, http.StatusForbidden, err.Error(), "open the page itself, and log in there")
		return
	}
	var sent struct {
		Token string `json:"token"`
	}
	if err := json.NewDecoder(io.LimitReader(r.Body, maxLoginSize)).Decode(&sent); err != nil || strings.ContainsAny(sent.Token, " \t\r\n;,\"\\") {
		refuse(w, http.StatusUnprocessableEntity, "that is no token", "copy the whole of it, as gitswarm token user printed it")
		return
	}
	asks := r.Clone(r.Context())
	asks.Method, asks.Body, asks.ContentLength = http.MethodGet, http.NoBody, 0
	asks.URL.Path, asks.URL.RawPath, asks.URL.RawQuery = "/v1/version", "", ""
	asks.Header = http.Header{"Authorization": {"Bearer " + sent.Token}}
	judged := &verdict{ResponseWriter: w, cookie: session(sent.Token, int(sessionTime/time.Second))}
	api.ServeHTTP(judged, asks)
}

func logout(w http.ResponseWriter, _ *http.Request) {
	http.SetCookie(w, session("", -1))
	w.WriteHeader(http.StatusNoContent)
}

// verdict passes on why a token is refused. In place of any other answer it gives the
// browser the session.
type verdict struct {
	http.ResponseWriter
	cookie *http.Cookie
	judged bool
	good   bool
}

func (v *verdict) WriteHeader(status int) {
	v.judged, v.good = true, status == http.StatusOK
	if v.good {
		http.SetCookie(v.ResponseWriter, v.cookie)
		v.Header().Del("Content-Length")
		v.Header().Del("Content-Type")
		status = http.StatusNoContent
	}
	v.ResponseWriter.WriteHeader(status)
}

func (v *verdict) Write(data []byte) (int, error) {
	if !v.judged {
		v.WriteHeader(http.StatusOK)
	}
	if v.good {
		return len(data), nil
	}
	return v.ResponseWriter.Write(data)
}

// refuse answers as the API does.
func refuse(w http.ResponseWriter, status int, detail, remedy string) {
	protect(w.Header())
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{ // a client that is gone needs no answer
		"title": http.StatusText(status), "status": status, "detail": detail, "remedy": remedy,
	})
}
