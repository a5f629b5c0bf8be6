package e2e

import (
	"net"
	"testing"
)

func TestContainerReachesRoutesOnItsNode(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": `services:
  web:
    image: REGISTRY/app:v1
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
    extra_hosts: ["shop.example.org:10.213.7.1", "vpn.example.org:10.213.7.1"]
    x-gitswarm:
      http:
        - {host: shop.example.org, port: 8080, redirect: false}
        - {host: vpn.example.org, port: 8080, redirect: false, allow: [10.0.0.0/8]}
networks: {default: {ipam: {config: [{subnet: 10.213.7.0/24}]}}}
`})
	addr := freeAddress(t)
	_, port, _ := net.SplitHostPort(addr)
	w.Daemon().Stop()
	_, err := w.StartDaemon(t.Context(), "--http-listen", ":"+port, "--https-listen", freeAddress(t))
	must(t, err)
	w.until("the route responds", func() bool { return w.visit(addr, "shop.example.org", "") != "" })
	w.run(0, "status", "--wait")
	expect(t, "a public route", w.run(0, "exec", "shop/web", "--", "/app", "get", "http://shop.example.org:"+port), "v1")
	expect(t, "a route for the VPN", w.run(0, "exec", "shop/web", "--", "/app", "get", "http://vpn.example.org:"+port), "is not allowed")
}
