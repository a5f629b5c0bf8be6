// Command probe is the program of every container in the differential test against Docker Compose.
// It reports what it sees, and judges nothing.
//
// With the argument "healthcheck" it is a health check. If its last argument is "once=CODE", it
// prints its facts and exits with that code. Otherwise it serves the test's requests.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/test/compose"
)

// readyFile is on a tmpfs that every start of a container gets anew.
const readyFile = "/dev/shm/ready"

func main() {
	last := os.Args[len(os.Args)-1]
	if last == "healthcheck" {
		_, err := os.Stat(readyFile)
		check(err)
		return
	}
	if code, once := strings.CutPrefix(last, "once="); once {
		facts := describe()
		input, err := io.ReadAll(os.Stdin)
		check(err)
		facts["stdin"] = digest(input)
		check(json.NewEncoder(os.Stdout).Encode(facts))
		exit, err := strconv.Atoi(code)
		check(err)
		os.Exit(exit)
	}
	service := os.Getenv("SERVICE")
	open := sync.OnceFunc(func() { listen(service) })
	if os.Getenv(compose.TemporaryServer) == "" {
		open()
	} else {
		check(os.WriteFile(readyFile, nil, 0o644))
	}
	serve(service, open)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// listen responds to every connection and datagram with the name of the service.
func listen(service string) {
	stream, err := net.Listen("tcp", ":"+compose.Port)
	check(err)
	datagrams, err := net.ListenPacket("udp", ":"+compose.Port)
	check(err)
	go func() {
		for {
			conn, err := stream.Accept()
			check(err)
			fmt.Fprint(conn, service)
			conn.Close()
		}
	}()
	go func() {
		for {
			_, from, err := datagrams.ReadFrom(make([]byte, 1))
			check(err)
			_, _ = datagrams.WriteTo([]byte(service), from) // the client reports a loss
		}
	}()
}

// serve calls open when the probe is ready.
func serve(service string, open func()) {
	conn, err := net.Dial("unix", path.Join(compose.ControlDir, compose.SocketName))
	check(err)
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	check(out.Encode(compose.Hello{Service: service, Started: startTime()}))
	for {
		var request compose.Request
		check(in.Decode(&request))
		if request.Exit != nil {
			os.Exit(*request.Exit)
		}
		if request.Ready {
			open()
			check(os.WriteFile(readyFile, nil, 0o644))
		}
		for _, name := range request.Paths {
			mark(name, request.Mark)
		}
		facts := reach(request)
		if request.Describe {
			maps.Copy(facts, describe())
		}
		check(out.Encode(facts))
	}
}

// mark ignores errors, because the next description shows what was written.
func mark(name, text string) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		_ = os.WriteFile(path.Join(name, text), nil, 0o644)
	} else if file, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0); err == nil {
		fmt.Fprintln(file, text)
		file.Close()
	}
}

// reach reports who responds at the names and endpoints of a request.
func reach(request compose.Request) compose.Facts {
	facts := compose.Facts{}
	var mu sync.Mutex
	set := func(key, value string) {
		mu.Lock()
		defer mu.Unlock()
		facts[key] = value
	}
	var asking sync.WaitGroup
	for _, name := range request.Names {
		asking.Go(func() {
			addresses, err := net.LookupHost(name)
			if err != nil {
				return
			}
			var services []string
			for _, address := range addresses {
				services = append(services, compose.Ask("tcp", net.JoinHostPort(address, compose.Port)))
			}
			slices.Sort(services)
			set("name "+name, strings.Join(services, " "))
		})
	}
	for subject, address := range request.Endpoints {
		asking.Go(func() { set("port "+subject, compose.Ask("tcp", address)) })
	}
	asking.Wait()
	return facts
}
