// Command app is the web server of the examples: it says which version it is
// and who called, answers a health check, and fails in whichever way its
// environment asks for. It keeps nothing.
//
//	APP_VERSION     what it answers; "v1"
//	APP_PORT        where it listens; 8080 unless set
//	APP_EXIT_AFTER  end by itself after this long; "2s"
//	APP_EXIT_CODE   with this code; 1 unless set
//	APP_UNHEALTHY   answer the health check with 503 after this long; "0s" means at once
//	APP_FAIL_EVERY  answer one in N requests for / with 500, starting with the first
//	APP_SLOW_START  listen only after this long
//	APP_NEEDS       end with code 9 at once unless these can be read: files or URLs, with commas
//	APP_IGNORE_TERM stay when asked to stop, so that only SIGKILL ends it
//	APP_LINGER      when asked to stop, listen on for this long, and end with
//	                code 7 if anybody connects meanwhile
//	APP_PROXY_PORT  listen there too, for connections that begin with a header of the PROXY protocol
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"
)

var address = ":" + cmp.Or(os.Getenv("APP_PORT"), "8080")

func main() {
	log.SetFlags(log.Ldate | log.Ltime | log.Lmicroseconds | log.LUTC)
	var err error
	switch {
	case len(os.Args) == 2 && os.Args[1] == "health":
		os.Exit(probe())
	case len(os.Args) > 1 && tools[os.Args[1]] != nil:
		err = tools[os.Args[1]](os.Args[2:])
	default:
		err = serve()
	}
	if err != nil {
		log.Fatal(err)
	}
}

// probe is the image's health check: `app health`.
func probe() int {
	client := http.Client{Timeout: 2 * time.Second}
	answer, err := client.Get("http://127.0.0.1" + address + "/health")
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer answer.Body.Close()
	fmt.Println(answer.Status)
	if answer.StatusCode != http.StatusOK {
		return 1
	}
	return 0
}

func serve() error {
	began := time.Now()
	version := os.Getenv("APP_VERSION")
	hostname, err := os.Hostname()
	if err != nil {
		return err
	}
	log.Printf("started %s on %s", version, hostname)
	go exitLater()

	if err := needs(os.Getenv("APP_NEEDS")); err != nil {
		log.Print(err)
		os.Exit(9)
	}
	if !wait("APP_SLOW_START") {
		return nil
	}
	server := &http.Server{Addr: address, Handler: pages(version, hostname, began), ReadHeaderTimeout: 5 * time.Second}
	var late lateness
	server.ConnState = late.note
	stopped := make(chan os.Signal, 1)
	go func() { stopped <- stopOnTerm(server, &late) }()
	go func() {
		if err := headed(server); err != nil && !errors.Is(err, http.ErrServerClosed) {
			log.Fatal(err)
		}
	}()
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	log.Printf("stopped %s on %s by %s", version, hostname, <-stopped)
	if n := late.callers.Load(); n > 0 {
		log.Printf("%d clients connected after the stop signal", n)
		os.Exit(7)
	}
	return nil
}

// lateness counts who connects after the server was asked to stop.
type lateness struct {
	asked   atomic.Bool
	callers atomic.Int64
}

// note is a server's ConnState. The container's own health check may be late.
func (l *lateness) note(conn net.Conn, state http.ConnState) {
	from, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	if state == http.StateNew && l.asked.Load() && isTCP && !from.IP.IsLoopback() {
		l.callers.Add(1)
	}
}

func pages(version, hostname string, began time.Time) http.Handler {
	mux := http.NewServeMux()
	failEvery, _ := strconv.ParseInt(os.Getenv("APP_FAIL_EVERY"), 10, 64)
	var requests atomic.Int64
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		if failEvery > 0 && (requests.Add(1)-1)%failEvery == 0 {
			w.WriteHeader(http.StatusInternalServerError)
		}
		client, _, _ := net.SplitHostPort(r.RemoteAddr)
		fmt.Fprintf(w, "hello from %s on %s to %s\n", version, hostname, client)
	})
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, r *http.Request) {
		if after, set := duration("APP_UNHEALTHY"); set && time.Since(began) >= after {
			http.Error(w, "unhealthy by request", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /file/", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, r.URL.Path[len("/file"):])
	})
	mux.HandleFunc("GET /exit", func(_ http.ResponseWriter, r *http.Request) {
		code, _ := strconv.Atoi(r.URL.Query().Get("code"))
		log.Printf("exiting %d by request", code)
		os.Exit(code)
	})
	mux.HandleFunc("GET /log", func(_ http.ResponseWriter, r *http.Request) { log.Print(r.URL.Query().Get("text")) })
	mux.HandleFunc("GET /hold", func(w http.ResponseWriter, r *http.Request) {
		mebibytes, _ := strconv.Atoi(r.URL.Query().Get("mib"))
		fmt.Fprintln(w, "holds", len(hold(mebibytes)), "bytes")
	})
	mux.HandleFunc("GET /get", func(w http.ResponseWriter, r *http.Request) {
		relay(w, r.URL.Query().Get("url"))
	})
	handleEcho(mux)
	return mux
}

// relay asks another service of the stack, so that a test can look out from
// inside of a container. Each time it connects anew, and may meet another replica.
func relay(w http.ResponseWriter, url string) {
	client := http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Get(url)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer answer.Body.Close()
	w.WriteHeader(answer.StatusCode)
	if _, err := io.Copy(w, io.LimitReader(answer.Body, 1<<20)); err != nil {
		log.Printf("relay %s: %v", url, err)
	}
}

func exitLater() {
	if !wait("APP_EXIT_AFTER") {
		return
	}
	if _, set := duration("APP_EXIT_AFTER"); !set {
		return
	}
	code, err := strconv.Atoi(os.Getenv("APP_EXIT_CODE"))
	if err != nil {
		code = 1
	}
	log.Printf("exiting %d by request", code)
	os.Exit(code)
}

func stopOnTerm(server *http.Server, late *lateness) os.Signal {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGUSR1)
	received := <-signals
	for ; os.Getenv("APP_IGNORE_TERM") != ""; received = <-signals {
		log.Printf("ignored %s by request", received)
	}
	late.asked.Store(true)
	wait("APP_LINGER")
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		log.Printf("shut down: %v", err)
	}
	return received
}

// wait sleeps for as long as the variable says, and reports whether its value
// could be read.
func wait(variable string) bool {
	d, set := duration(variable)
	if !set && os.Getenv(variable) != "" {
		log.Printf("%s=%q is not a duration", variable, os.Getenv(variable))
		return false
	}
	time.Sleep(d)
	return true
}

func duration(variable string) (time.Duration, bool) {
	d, err := time.ParseDuration(os.Getenv(variable))
	return d, err == nil
}
