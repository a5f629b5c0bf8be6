package e2e

import (
	"net"
	"strings"
	"testing"
)

func TestContainerReachesRoutesOnItsNode(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": `services:
  web:
    image: REGISTRY/app:v1
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
    extra_hosts: ["shop.example.org:10.213.7.1", "vpn.example.org:10.213.7.1"]
    labels:
      - traefik.enable=true
      - traefik.http.routers.shop.rule=Host("shop.example.org")
      - traefik.http.routers.shop.entrypoints=web
      - traefik.http.routers.vpn.rule=Host("vpn.example.org")
      - traefik.http.routers.vpn.entrypoints=web
      - traefik.http.routers.vpn.middlewares=vpn
      - traefik.http.middlewares.vpn.ipallowlist.sourcerange=10.0.0.0/8
      - traefik.http.services.vpn.loadbalancer.server.port=8080
networks: {default: {ipam: {config: [{subnet: 10.213.7.0/24}]}}}
`})
	_, port, _ := net.SplitHostPort(freeAddress(t))
	w.Daemon().Stop()
	_, err := w.StartDaemon(t.Context(), "--http-listen", ":"+port, "--https-listen", freeAddress(t))
	must(t, err)
	w.run(0, "cluster", "set", "--traefik-labels", "on")
	for host, want := range map[string]string{"shop.example.org": "v1", "vpn.example.org": "is not allowed"} {
		w.until(host+" answers the container with "+want, func() bool {
			page, exit := w.Run(t.Context(), "exec", "shop/web", "--", "/app", "get", "http://"+host+":"+port)
			return exit == 0 && strings.Contains(page, want)
		})
	}
}
