// Package differential sends generated HTTP exchanges through gitswarm's router, nginx and
// httputil.ReverseProxy, and compares what the client and the upstream observe. It does not test
// middleware, timeouts or load balancing. See README.md.
package differential
