package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

func TestServicesReachEachOtherByNameAndStacksAreApart(t *testing.T) {
	w := settled(t, map[string]string{
		"shop/compose.yaml": `services:
  web: {image: "REGISTRY/app:v1", stop_grace_period: 1s, networks: [front, inner], ` + instant + `}
  api:
    image: REGISTRY/app:v1
    stop_grace_period: 1s
    container_name: shop-api
    networks: {front: {aliases: [backend]}}
    deploy: {replicas: 2, update_config: {monitor: 0s}}
  rr:
    image: REGISTRY/app:v1
    stop_grace_period: 1s
    networks: [front]
    deploy: {replicas: 2, endpoint_mode: dnsrr, update_config: {monitor: 0s}}
  locked: {image: "REGISTRY/app:v1", stop_grace_period: 1s, networks: [inner], ` + instant + `}
  alone: {image: "REGISTRY/app:v1", stop_grace_period: 1s, network_mode: none, ` + instant + `}
networks: {front: {}, inner: {internal: true}}
`,
		"other/compose.yaml": `services:
  web: {image: "REGISTRY/app:v2", stop_grace_period: 1s, networks: [default, shared], ` + instant + `}
networks: {shared: {external: true, name: shop_front}}
`,
		"third/compose.yaml": "services: {web: {image: \"REGISTRY/app:v3\", stop_grace_period: 1s, " + instant + "}}\n",
	})
	const web = "shop/web"

	addresses := func(target, name string) []string { return strings.Fields(w.in(target, "lookup", name)) }
	if got := addresses(web, "api"); len(got) != 1 {
		t.Errorf("api resolves to %v, want one virtual address", got)
	}
	for _, name := range []string{"tasks.api", "rr", "tasks.rr"} {
		if got := addresses(web, name); len(got) != 2 {
			t.Errorf("%s resolves to %v, want each of two replicas", name, got)
		}
	}
	for _, name := range []string{"api", "backend", "shop-api", "shop_api", "tasks.api", "rr", "shop_rr", "API"} {
		expect(t, "asking "+name, w.in(web, "get", "http://"+name+":8080/"), "hello from v1")
	}
	seen := map[string]bool{}
	for range 20 {
		seen[strings.Fields(w.in(web, "get", "http://api:8080/"))[4]] = true
	}
	if len(seen) != 2 {
		t.Errorf("the virtual address led to %v, want both replicas", seen)
	}
	expect(t, "the own name", w.in(web, "get", "http://web:8080/"), "hello from v1")
	expect(t, "another stack's web", w.in("other/web", "get", "http://web:8080/"), "hello from v2")
	expect(t, "a network that two stacks share", w.in("other/web", "get", "http://shop_api:8080/"), "hello from v1")

	for claim, ask := range map[string][2]string{
		"a name of another stack":                      {"third/web", "http://shop_api:8080/"},
		"an address of another stack":                  {"third/web", "http://" + addresses(web, "tasks.api")[0] + ":8080/"},
		"a virtual address of another stack":           {"third/web", "http://" + addresses(web, "api")[0] + ":8080/"},
		"a network that the service is not on":         {"shop/locked", "http://api:8080/"},
		"the machine, from a network that is internal": {"shop/locked", "http://" + w.Registry + "/v2/"},
		"anything without a network":                   {"shop/alone", "http://api:8080/"},
	} {
		if text, exit := w.Run(t.Context(), "exec", ask[0], "--", "/app", "get", ask[1]); exit == 0 {
			t.Errorf("%s can be reached: %s got %s: %s", claim, ask[0], ask[1], text)
		}
	}
	expect(t, "an internal network inside", w.in("shop/locked", "get", "http://web:8080/"), "hello from v1")

	outside := newOutside(t)
	expect(t, "the way out", w.in(web, "get", outside.url+"/"), "outside")
	if text, exit := w.Run(t.Context(), "exec", "shop/locked", "--", "/app", "get", outside.url+"/"); exit == 0 {
		t.Errorf("an internal network has a way out: %s", text)
	}
}

func TestPublishedPortsAnswerAndMoveBetweenServices(t *testing.T) {
	ports := freePorts(t, 3)
	stack := func(first, second string) string {
		return fmt.Sprintf(`services:
  one: {image: "REGISTRY/app:v1", stop_grace_period: 1s%s, deploy: {replicas: 2, update_config: {monitor: 0s}}}
  two: {image: "REGISTRY/app:v2", stop_grace_period: 1s%s, %s}
`, first, second, instant)
	}
	port := func(published int, more string) string {
		return fmt.Sprintf(", ports: [{target: 8080, published: \"%d\"%s}]", published, more)
	}
	w := settled(t, map[string]string{"shop/compose.yaml": stack(port(ports[0], ""), port(ports[1], ", mode: host"))})
	outside := newOutside(t)

	for claim, try := range map[string]struct{ address, want string }{
		"ingress, from the machine":   {fmt.Sprintf("127.0.0.1:%d", ports[0]), "hello from v1"},
		"ingress, from outside":       {fmt.Sprintf("%s:%d", outside.gateway, ports[0]), "hello from v1"},
		"host mode, from the machine": {fmt.Sprintf("127.0.0.1:%d", ports[1]), "hello from v2"},
		"host mode, from outside":     {fmt.Sprintf("%s:%d", outside.gateway, ports[1]), "hello from v2"},
	} {
		var said string
		if strings.Contains(claim, "outside") {
			said = outside.ask(t, try.address)
			expect(t, claim+": the client's address", said, "to "+outside.address)
		} else {
			said = answerOf(t, try.address)
		}
		expect(t, claim, said, try.want)
	}
	seen := map[string]bool{}
	w.until("the ingress port has led to both replicas", func() bool {
		seen[strings.Fields(outside.ask(t, fmt.Sprintf("%s:%d", outside.gateway, ports[0])))[4]] = true
		return len(seen) == 2
	})
	expect(t, "a published port, from a container", w.in("shop/two", "get", fmt.Sprintf("http://%s:%d/", outside.gateway, ports[0])), "hello from v1")

	w.wait(w.push(map[string]string{"shop/compose.yaml": stack("", port(ports[0], ""))}), 0)
	w.until("the port leads to the other service", func() bool {
		return strings.Contains(answerOf(t, fmt.Sprintf("127.0.0.1:%d", ports[0])), "hello from v2")
	})
	if conn, err := net.DialTimeout("tcp", fmt.Sprintf("127.0.0.1:%d", ports[1]), time.Second); err == nil {
		conn.Close()
		t.Error("a port that nobody publishes any more still answers")
	}

	w.push(map[string]string{"shop/compose.yaml": stack(port(ports[2], ", mode: host"), port(ports[0], ""))})
	w.until("status says that one machine has each port once", func() bool {
		said := w.run(0, "status", "-a")
		return strings.Contains(said, "waiting") && strings.Contains(said, fmt.Sprintf("port %d/tcp is in use", ports[2]))
	})
	commit := w.push(map[string]string{"shop/compose.yaml": strings.Replace(stack(port(ports[0], ""), ""), "deploy: {", "deploy: {endpoint_mode: dnsrr, ", 1)})
	expect(t, "round robin behind an ingress port", w.wait(commit, 4), "dnsrr", "compose.yaml:")
}

// answerOf asks an address, and returns what it or the last attempt said.
func answerOf(t *testing.T, address string) string {
	t.Helper()
	return onceItListens(t, func() string {
		client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
		answer, err := client.Get("http://" + address + "/")
		if err != nil {
			return err.Error()
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		must(t, err)
		return string(text)
	})
}

// onceItListens asks again for as long as nobody listens: a service without a health
// check is healthy as soon as it is started, and its program may need a moment more.
func onceItListens(t *testing.T, ask func() string) (said string) {
	t.Helper()
	_ = lab.Poll(t.Context(), time.Minute, "somebody listens", func() bool {
		said = ask()
		return !strings.Contains(said, "connection refused") && !strings.Contains(said, "connection reset")
	}) // what was said last tells
	return said
}

func freePorts(t *testing.T, n int) (ports []int) {
	t.Helper()
	for range n {
		port, err := lab.FreePort()
		must(t, err)
		ports = append(ports, port)
	}
	return ports
}

// outside is a network namespace beside this machine's own, joined by a cable:
// a client from elsewhere, and a server that containers may ask.
type outside struct {
	name, address, gateway, url string
}

func newOutside(t *testing.T) *outside {
	t.Helper()
	id := reserve(t, "outside subnet", 60)
	name, cable := fmt.Sprintf("gitswarm-e2e-%d", id), fmt.Sprintf("gse2e%d", id)
	o := &outside{name: name, gateway: fmt.Sprintf("198.51.100.%d", 4*id+1), address: fmt.Sprintf("198.51.100.%d", 4*id+2)}
	o.url = "http://" + o.address + ":8080"
	shared.Claim("namespace "+name, "link "+cable)
	t.Cleanup(func() {
		_ = exec.Command("ip", "netns", "del", name).Run() // it takes the cable along
	})
	for _, command := range []string{
		"ip netns add " + name,
		"ip link add " + cable + " type veth peer name " + cable + "o netns " + name,
		"ip addr add " + o.gateway + "/30 dev " + cable,
		"ip link set " + cable + " up",
		"ip -n " + name + " addr add " + o.address + "/30 dev " + cable + "o",
		"ip -n " + name + " link set " + cable + "o up",
		"ip -n " + name + " link set lo up",
	} {
		words := strings.Fields(command)
		shell(t, ".", words[0], words[1:]...)
	}
	server := exec.Command("ip", "netns", "exec", name, shared.App)
	server.Env = []string{"APP_VERSION=outside"}
	must(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait() // reports the signal that was just sent
	})
	expect(t, "the outside", answerOf(t, o.address+":8080"), "outside")
	return o
}

// ask asks an address from outside.
func (o *outside) ask(t *testing.T, address string) string {
	t.Helper()
	return onceItListens(t, func() string {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		text, _ := exec.CommandContext(ctx, "ip", "netns", "exec", o.name, shared.App, "get", "http://"+address+"/").CombinedOutput()
		return string(text) // of a failure too: it says why
	})
}

// TestAContainerHearsWhoItsClientIs by the header of the PROXY protocol, which a
// neighbour cannot send in a node's place.
func TestAContainerHearsWhoItsClientIs(t *testing.T) {
	port := freePorts(t, 1)[0]
	w := settled(t, map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: REGISTRY/app:v1
    stop_grace_period: 1s
    environment: {APP_PROXY_PORT: "8081"}
    ports: [{target: 8081, published: "%d", x-gitswarm: {proxy_protocol: v2}}]
    deploy: {replicas: 2, update_config: {monitor: 0s}}
  other: {image: "REGISTRY/app:v2", stop_grace_period: 1s, %s}
`, port, instant)})
	outside := newOutside(t)
	published := fmt.Sprintf("%s:%d", outside.gateway, port)
	seen := map[string]bool{}
	w.until("the port has led to both replicas", func() bool {
		said := outside.ask(t, published)
		expect(t, "the client's address", said, "hello from v1", "to "+outside.address)
		seen[strings.Fields(said)[4]] = true
		return len(seen) == 2
	})
	expect(t, "the machine itself", answerOf(t, fmt.Sprintf("127.0.0.1:%d", port)), "hello from v1", "to 127.0.0.1")
	expect(t, "a container, as itself", w.in("shop/other", "get", "http://"+published+"/"), "hello from v1", "to "+strings.Fields(w.in("shop/other", "lookup", "tasks.other"))[0])
	if text, exit := w.Run(t.Context(), "exec", "shop/other", "--", "/app", "get", "http://web:8081/"); exit == 0 || !strings.Contains(text, "refused") && !strings.Contains(text, "no route") {
		t.Errorf("a neighbour reaches the port itself: %s", text)
	}
	expect(t, "another port of the container", w.in("shop/other", "get", "http://web:8080/"), "hello from v1")
}
