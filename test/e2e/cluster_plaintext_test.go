package e2e

import (
	"bytes"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// capture records the frames on the switch between the hosts, and returns a function that reports whether they have a text.
func (c *cluster) capture() (contains func(text string) bool) {
	const allProtocols = unix.ETH_P_ALL << 8 // in network byte order
	var fd int
	must(c.t, c.Within(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, allProtocols)
		return err
	}))
	must(c.t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20))
	socket := os.NewFile(uintptr(fd), "switch")
	var mu sync.Mutex
	var frames []byte
	var reader sync.WaitGroup
	reader.Go(func() {
		for frame := make([]byte, 1<<16); ; {
			n, err := socket.Read(frame)
			if err != nil {
				return
			}
			if !c.isClientFrame(frame[:n]) {
				mu.Lock()
				frames = append(frames, frame[:n]...)
				mu.Unlock()
			}
		}
	})
	c.t.Cleanup(func() { _ = socket.Close(); reader.Wait() })
	return func(text string) bool {
		mu.Lock()
		defer mu.Unlock()
		return bytes.Contains(frames, []byte(text))
	}
}

// isClientFrame reports whether an Ethernet frame is not an IPv4 packet from one host to another.
func (c *cluster) isClientFrame(frame []byte) bool {
	const source, destination = 26, 30
	isHost := func(at int) bool {
		address, _ := netip.AddrFromSlice(frame[at : at+4])
		return slices.ContainsFunc(c.Hosts, func(h *lab.Host) bool { return h.Address == address.String() })
	}
	return len(frame) < destination+4 || !isHost(source) || !isHost(destination)
}

func TestPasswordIsInNoPacketBetweenNodes(t *testing.T) {
	c := calm(t)
	contains, through, last := c.capture(), c.Hosts[3], c.Hosts[4]
	stack := func(port int, networks string) string {
		return fmt.Sprintf(`services:
  web:
    image: %[1]s/app:v1
    ports: ["%[2]d:8080"]
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}, placement: {constraints: ["node.hostname==%[3]s"]}}
    x-gitswarm: {http: {host: p%[2]d.example.org, port: 8080, redirect: false}}
  client:
    image: %[1]s/app:v1
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}, placement: {constraints: ["node.hostname==%[4]s"]}}
%[5]s`, c.Registry, port, last.Name, through.Name, networks)
	}
	// The second revision opts out, which shows that the capture sees each path. It comes last, so nothing is still on its way.
	var planted []string
	for port, networks := range []string{"", "networks: {default: {x-gitswarm: {encrypt: false}}}\n"} {
		port += 8086
		must(t, c.repo.Write(map[string]string{"shop/compose.yaml": stack(port, networks)}))
		commit, err := c.repo.Push("shop: send passwords")
		must(t, err)
		c.on(c.leader(), 0, "status", "--wait", "--revision", commit, "--timeout", "90s")

		password := random()
		planted = append(planted, password)
		for path, host := range map[string]string{"port": fmt.Sprintf("%s:%d", through.Address, port), "route": through.Address} {
			c.until("the "+path+" responds on another node", func() bool {
				request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+host+"/?"+path+password, nil)
				must(t, err)
				request.Host = fmt.Sprintf("p%d.example.org", port)
				response, err := c.Client().Do(request)
				return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
			})
		}
		c.until("the client reaches the service", func() bool {
			_, exit := c.leader().Run(t.Context(), "exec", "shop/client", "--", "/app", "get", "http://web:8080/?container"+password)
			return exit == 0
		})
	}
	for _, path := range []string{"port", "route", "container"} {
		c.until("the capture has the plaintext of the "+path, func() bool { return contains(path + planted[1]) })
	}
	if contains(planted[0]) {
		t.Error("by default, a password is readable between nodes")
	}
	c.emptyShop()
}
