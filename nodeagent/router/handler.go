package router

import (
	"errors"
	"fmt"
	"time"
)

// handle routes a request, runs the route's middleware, proxies the request and writes the
// response. If it returns an error, the caller must close the client connection.
func (s *Server) handle(x *exchange) error {
	defer x.releaseReplica()
	resp := s.respond(x)
	if x.status = resp.Status; resp.isOpenEnded() {
		x.streamOpened = time.Now()
	}
	err := errClientClosed
	if resp.Status != statusClientClosedRequest {
		err = x.downstream.writeResponse(x, resp)
	}
	resp.finish(err == nil)
	s.record(x)
	return err
}

// respond returns the response to a request, after all middleware.
func (s *Server) respond(x *exchange) *response {
	resp, passed := s.matchRoute(x), 0
	for resp == nil && passed < len(x.route.middlewares) {
		if resp = x.route.middlewares[passed].onRequest(x); resp == nil {
			passed++
		}
	}
	if resp == nil && x.inMaintenance() {
		resp = x.maintenanceResponse()
	}
	outcome := s.beginOutcome(x, resp == nil)
	if resp == nil {
		resp = x.proxy()
	}
	s.endOutcome(x, outcome, resp)
	resp, custom := s.current.Load().withCustomPage(x, resp)
	for i := passed - 1; i >= 0; i-- {
		x.route.middlewares[i].onResponse(x, resp)
	}
	if custom { // overrides the route's headers, which are meant for its content
		resp.Fields.Set("Cache-Control", "no-store")
	}
	return resp
}

// errClientClosed means that the client disconnected and no response is needed.
var errClientClosed = errors.New("client closed the connection")

// statusClientClosedRequest is logged when the client disconnects before the response. The code
// comes from nginx.
const statusClientClosedRequest = 499

// matchRoute sets x.route. It returns a response if the request must not be proxied, for example
// because no route matches or the route is closed.
func (s *Server) matchRoute(x *exchange) *response {
	snap := s.current.Load()
	if !x.normalize(snap.trustedProxies) {
		return textResponse(400, "The request URL is malformed.")
	}
	if resp := snap.acmeChallenge(x); resp != nil {
		return resp
	}
	if snap.findRoute(x); x.route == nil || x.preview != nil || x.route.login != nil || x.route.Shared {
		if resp := snap.screenPreviewRequest(x); resp != nil {
			return resp
		}
	}
	switch {
	case x.route == nil:
		return textResponse(404, fmt.Sprintf("No route matches %s%s.", x.hostName, x.path))
	case x.route.closedReason != "":
		return textResponse(503, "This route is closed because its configuration is invalid. Run `gitswarm status` for details.")
	case x.hasAmbiguousPath(snap.index):
		return textResponse(400, "Request rejected: "+ambiguousPathReason+".")
	case x.route.OwnTLS && x.secure && x.serverName != x.hostName:
		return textResponse(421, fmt.Sprintf("This connection was opened for %s. Open a new connection for %s.", x.serverName, x.hostName))
	}
	return nil
}

func (s *snapshot) findRoute(x *exchange) {
	x.preview = nil
	if x.route = s.index.find(x); x.route != nil {
		x.preview = s.previews[x.route.Stack]
	}
}
