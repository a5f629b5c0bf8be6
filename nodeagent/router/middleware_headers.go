package router

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// headers is the middleware that sets and removes request and response headers and handles CORS.
type headers struct {
	request, response http1.Fields // an empty value removes the header
	cors              *corsPolicy  // nil if CORS is not configured
}

func newHeaders(cfg *swarm.HeadersStep) (middleware, error) {
	s := headers{request: sortedFields(cfg.Request), response: sortedFields(cfg.Response)}
	if cfg.Origins == nil {
		return s, nil
	}
	s.cors = &corsPolicy{CrossOrigins: *cfg.Origins}
	for _, expr := range cfg.Origins.Patterns {
		pattern, err := regexp.Compile(expr)
		if err != nil {
			return nil, err
		}
		s.cors.originPatterns = append(s.cors.originPatterns, pattern)
	}
	return s, nil
}

func sortedFields(values map[string]string) (fields http1.Fields) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fields.Add(stripControl(name), stripControl(values[name]))
	}
	return fields
}

func (s headers) onRequest(x *exchange) *response {
	if s.cors != nil && x.Method == http.MethodOptions && x.Fields.Has("Origin") && x.Fields.Has("Access-Control-Request-Method") {
		return s.cors.preflight(x)
	}
	for _, f := range s.request {
		switch {
		case http1.EqualFold(f.Name, "Host"):
			x.Host = f.Value
		case f.Value == "":
			x.Fields.Remove(f.Name)
		default:
			x.Fields.Set(f.Name, f.Value)
		}
	}
	return nil
}

func (s headers) onResponse(x *exchange, resp *response) {
	for _, f := range s.response {
		if f.Value == "" {
			resp.Fields.Remove(f.Name)
		} else {
			resp.Fields.Set(f.Name, f.Value)
		}
	}
	if s.cors != nil {
		s.cors.setHeaders(x, resp)
	}
}

// corsPolicy implements cross-origin resource sharing (fetch.spec.whatwg.org, section 3.2).
type corsPolicy struct {
	swarm.CrossOrigins
	originPatterns []*regexp.Regexp
}

// setHeaders adds the CORS response headers if the request's origin is allowed.
func (o *corsPolicy) setHeaders(x *exchange, resp *response) {
	if o.Vary {
		addVary(resp, "Origin")
	}
	allowed := o.allowedOrigin(x.Fields.Get("Origin"))
	if allowed == "" {
		return
	}
	resp.Fields.Set("Access-Control-Allow-Origin", allowed)
	if o.Credentials {
		resp.Fields.Set("Access-Control-Allow-Credentials", "true")
	}
	if len(o.Exposed) > 0 {
		resp.Fields.Set("Access-Control-Expose-Headers", strings.Join(o.Exposed, ","))
	}
}

// allowedOrigin returns the Access-Control-Allow-Origin value for origin, or "" if it is not
// allowed.
func (o *corsPolicy) allowedOrigin(origin string) string {
	if origin == "" {
		return ""
	}
	if slices.Contains(o.Origins, "*") {
		return "*"
	}
	matches := func(p *regexp.Regexp) bool { return p.MatchString(origin) }
	if slices.Contains(o.Origins, origin) || slices.ContainsFunc(o.originPatterns, matches) {
		return origin
	}
	return ""
}

// preflight returns the response to a CORS preflight request.
func (o *corsPolicy) preflight(x *exchange) *response {
	resp := &response{Head: &http1.Head{Status: 200, Reason: "OK"}}
	if len(o.Methods) > 0 {
		resp.Fields.Add("Access-Control-Allow-Methods", strings.Join(o.Methods, ","))
	}
	if len(o.Headers) > 0 {
		resp.Fields.Add("Access-Control-Allow-Headers", strings.Join(o.Headers, ","))
	}
	resp.Fields.Add("Access-Control-Max-Age", strconv.Itoa(int(o.MaxAge/time.Second)))
	o.setHeaders(x, resp)
	return resp
}

// addVary adds name to the Vary header unless it is already covered.
func addVary(resp *response, name string) {
	for _, f := range resp.Fields {
		if http1.EqualFold(f.Name, "Vary") && (http1.HasToken(f.Value, name) || f.Value == "*") {
			return
		}
	}
	resp.Fields.Add("Vary", name)
}
