package router

import (
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// stickyCookie implements sticky sessions (session affinity) with a cookie that identifies a
// replica.
type stickyCookie struct {
	name       string
	attributes string // Set-Cookie attributes, appended after the value
}

func newStickyCookie(c *swarm.StickyCookie, service swarm.ServiceID) *stickyCookie {
	if c == nil {
		return nil
	}
	s := &stickyCookie{name: c.Name, attributes: "; Path=/"}
	if s.name == "" {
		s.name = "replica_" + opaqueID(string(service))[:6] // distinct for each service on the same host
	}
	if c.MaxAge > 0 {
		s.attributes += "; Max-Age=" + strconv.Itoa(int(c.MaxAge/time.Second))
	}
	if c.HTTPOnly {
		s.attributes += "; HttpOnly"
	}
	if c.Secure {
		s.attributes += "; Secure"
	}
	switch strings.ToLower(c.SameSite) {
	case "none":
		s.attributes += "; SameSite=None"
	case "lax":
		s.attributes += "; SameSite=Lax"
	case "strict":
		s.attributes += "; SameSite=Strict"
	}
	return s
}

// acquireSticky returns the replica named by the request's cookie and increments its in-flight
// count. It returns nil if there is no cookie, the replica is unavailable or a dial has already
// failed.
func (x *exchange) acquireSticky(now int64, refused []*replica) *replica {
	if x.route.sticky == nil || len(refused) > 0 {
		return nil
	}
	id := x.cookie(x.route.sticky.name)
	if id == "" {
		return nil
	}
	return x.route.pool.acquireSticky(id, now, x.route.health)
}

// setStickyCookie pins the client to the replica that responded, unless the request's cookie
// already names it.
func (x *exchange) setStickyCookie(resp *response) {
	if s := x.route.sticky; s != nil && x.cookie(s.name) != x.replica.stickyID {
		resp.Fields.Add("Set-Cookie", s.name+"="+x.replica.stickyID+s.attributes)
	}
}

// cookie returns the value of the named request cookie, or "" if it is not set.
func (x *exchange) cookie(name string) string {
	for i := range x.Fields {
		if !http1.EqualFold(x.Fields[i].Name, "Cookie") {
			continue
		}
		for pair := range strings.SplitSeq(x.Fields[i].Value, ";") {
			if key, value, _ := strings.Cut(strings.TrimSpace(pair), "="); key == name {
				return value
			}
		}
	}
	return ""
}
